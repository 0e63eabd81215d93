/** The dialog in which an admin ends one wait for a lock, or all waits of one owner. */
import type { ComponentChildren } from 'preact';
import { useRef, useState } from 'preact/hooks';
import type { Waiter } from '../../protocol/claim-fields.ts';
import type { Cancelled, LockState } from '../../protocol/responses.ts';
import { Confirm, ReasonField } from '../confirm.tsx';
import { counted } from '../format.ts';
import { Loaded, Name, Owner, Principal } from '../parts.tsx';
import { useLive } from '../state/live.ts';
import { lockPath, readNamed, request } from '../state/service.ts';

const EVERY_MS = 1_000;

type NamedWait = Pick<Waiter, 'waitId' | 'owner' | 'principal'>;

/** What to end: without a `waitId`, all waits of the owner. It is fixed when the dialog opens. */
export interface Wait extends Omit<NamedWait, 'waitId'> {
  readonly waitId?: number;
  readonly name: string;
}

interface CancelWaitDialogProps {
  readonly wait: Wait;
  /** Receives a report, or undefined if the admin has changed nothing. */
  readonly onEnd: (report: ComponentChildren) => void;
}

export function CancelWaitDialog({ wait, onEnd }: CancelWaitDialogProps) {
  const { name, waitId, owner } = wait;
  const [reason, setReason] = useState('');
  const ended = useRef<Cancelled['waits']>([]);
  const cancel = async (): Promise<void> => {
    // Afterwards, it would be too late to learn that the path leads to another lock.
    await readNamed(lockPath(name), name);
    const path = `${lockPath(name)}/cancel-wait`;
    ended.current = (await request<Cancelled>(path, 'POST', { waitId, owner, reason })).waits;
  };
  return (
    <Confirm
      title={
        <>
          Cancel the wait for <Name text={name} />?
        </>
      }
      action="Cancel the wait"
      onConfirm={cancel}
      onClose={(isDone) => onEnd(isDone ? <Report waits={ended.current} /> : undefined)}
    >
      {waitId === undefined ? (
        <WaitsOfOwner name={name} owner={owner} />
      ) : (
        <>
          <p>This call will fail. No holder loses a lock.</p>
          <WaitList waits={[{ ...wait, waitId }]} label="The wait that ends" />
        </>
      )}
      <ReasonField value={reason} onInput={setReason} />
    </Confirm>
  );
}

function WaitsOfOwner({ name, owner }: Pick<Wait, 'name' | 'owner'>) {
  const read = (): Promise<LockState> => readNamed(`${lockPath(name)}?waiters=true`, name);
  const state = useLive(name, read, EVERY_MS);
  return (
    <>
      <p>
        Every call of <Owner owner={owner} /> that waits for this lock will fail. No holder loses a lock.
      </p>
      <Loaded live={state} what="the waits">
        {({ waiters = [], queueLength }) => (
          <>
            <WaitList waits={waiters.filter((one) => one.owner === owner)} label="The waits that end" />
            {queueLength > waiters.length && (
              <p class="warn">
                The queue has {counted(queueLength - waiters.length, 'further wait')}. Those of this owner end
                too.
              </p>
            )}
          </>
        )}
      </Loaded>
    </>
  );
}

function WaitList({ waits, label }: { readonly waits: readonly NamedWait[]; readonly label: string }) {
  if (waits.length === 0) return null;
  return (
    <ul class="claims" aria-label={label} tabIndex={0}>
      {waits.map(({ waitId, owner, principal }) => (
        <li key={waitId}>
          <Owner owner={owner} />
          <Principal name={principal} /> <span class="quiet unbroken">wait {waitId}</span>
        </li>
      ))}
    </ul>
  );
}

function Report({ waits }: Pick<Cancelled, 'waits'>) {
  // An earlier attempt, whose response was lost, may have ended it.
  if (waits.length === 0) return <p>No such wait remains.</p>;
  return (
    <>
      <p class="good">{counted(waits.length, 'wait')} cancelled:</p>
      <WaitList waits={waits} label="The waits that have ended" />
    </>
  );
}
