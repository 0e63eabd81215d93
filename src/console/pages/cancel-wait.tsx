/** The button beside a waiter, and the dialog in which an admin ends all waits of its owner for the lock. */
import type { ComponentChildren } from 'preact';
import { useRef, useState } from 'preact/hooks';
import type { Waiter } from '../../protocol/claim-fields.ts';
import type { Cancelled } from '../../protocol/responses.ts';
import { Confirm, ReasonField } from '../confirm.tsx';
import { counted } from '../format.ts';
import { Name, Owner } from '../parts.tsx';
import { lockPath, readNamed, request } from '../state/service.ts';

/** The waits to end. They are fixed when the dialog opens, while the rows behind it change. */
export interface Wait {
  readonly name: string;
  readonly owner: string;
}

interface CancelWaitCellProps {
  readonly name: string;
  readonly waiter: Pick<Waiter, 'owner' | 'ownerUnknown'>;
  readonly onCancel: (wait: Wait) => void;
}

export function CancelWaitCell({ name, waiter: { owner, ownerUnknown }, onCancel }: CancelWaitCellProps) {
  return (
    <td class="action">
      <button type="button" disabled={ownerUnknown} onClick={() => onCancel({ name, owner })}>
        Cancel wait…
      </button>
    </td>
  );
}

interface CancelWaitDialogProps extends Wait {
  /** Receives a report, or undefined if the admin has changed nothing. */
  readonly onEnd: (report: ComponentChildren) => void;
}

export function CancelWaitDialog({ name, owner, onEnd }: CancelWaitDialogProps) {
  const [reason, setReason] = useState('');
  const cancelled = useRef(0);
  const cancel = async (): Promise<void> => {
    // Afterwards, it would be too late to learn that the path leads to another lock.
    await readNamed(lockPath(name), name);
    const path = `${lockPath(name)}/cancel-wait`;
    cancelled.current = (await request<Cancelled>(path, 'POST', { owner, reason })).cancelled;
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
      onClose={(isDone) => onEnd(isDone ? <Report cancelled={cancelled.current} /> : undefined)}
    >
      <p>
        Every call of <Owner owner={owner} /> that waits for this lock will fail. No holder loses a lock.
      </p>
      <ReasonField value={reason} onInput={setReason} />
    </Confirm>
  );
}

function Report({ cancelled }: { readonly cancelled: number }) {
  if (cancelled === 0) return <p class="warn">Nothing was cancelled: that owner was no longer waiting.</p>;
  return <p class="good">{counted(cancelled, 'wait')} cancelled.</p>;
}
