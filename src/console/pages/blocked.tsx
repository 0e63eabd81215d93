/** Who waits for whom, and possible deadlocks. */
import { type ComponentChildren, Fragment } from 'preact';
import { useState } from 'preact/hooks';
import type { Cycle, WaitedLock, Waits } from '../../protocol/responses.ts';
import { Result } from '../confirm.tsx';
import { counted, lasted, waited } from '../format.ts';
import { Empty, Incomplete, Loaded, LockLink, Name, Owner, Principal, Table } from '../parts.tsx';
import { useLive } from '../state/live.ts';
import { requestShared } from '../state/service.ts';
import { CancelWaitDialog, type Wait } from './cancel-wait.tsx';

const EVERY_MS = 3_000;
const ROWS_MAX = 10;
/** Ending any one wait of a cycle is enough. */
const BUTTONS_MAX = 4;

export function Blocked({ mayCancel }: { readonly mayCancel: boolean }) {
  const [cancelled, setCancelled] = useState<Wait>();
  const [report, setReport] = useState<ComponentChildren>();
  const [withStandbys, setWithStandbys] = useState(false);
  const path = `waits?limit=${ROWS_MAX}&standbys=${withStandbys}`;
  const live = useLive(path, (age) => requestShared<Waits>(path, age), EVERY_MS);
  return (
    <section aria-label="Who blocks whom">
      <Result>{report}</Result>
      <Loaded live={live} what="the waits">
        {(waits) => (
          <>
            {waits.cycles.map((cycle) => (
              <Deadlock
                key={JSON.stringify(cycle)}
                cycle={cycle}
                onCancel={mayCancel ? setCancelled : undefined}
              />
            ))}
            {waits.locks.length > 0 && <WaitTable waits={waits} />}
            {waits.locks.length + waits.missing.length === 0 && <Empty>Nobody is blocked.</Empty>}
            <Incomplete missing={waits.missing} what="The list of waits" />
          </>
        )}
      </Loaded>
      <label class="check quiet">
        <input
          type="checkbox"
          checked={withStandbys}
          onChange={(event) => setWithStandbys(event.currentTarget.checked)}
        />{' '}
        Show the standby waiters of elections and jobs
      </label>
      {cancelled && (
        <CancelWaitDialog
          wait={cancelled}
          onEnd={(result) => {
            setCancelled(undefined);
            setReport(result);
          }}
        />
      )}
    </section>
  );
}

interface DeadlockProps {
  readonly cycle: Cycle;
  /** undefined if the caller may not cancel waits. */
  readonly onCancel: ((wait: Wait) => void) | undefined;
}

function Deadlock({ cycle: { owners, locks }, onCancel }: DeadlockProps) {
  return (
    <p class="state warn">
      <span>
        Possible deadlock:{' '}
        {owners.map((owner, i) => (
          <Fragment key={owner}>
            <Name text={owner} /> → <LockLink name={locks[i]} /> →{' '}
          </Fragment>
        ))}
        <Name text={owners[0]} />
      </span>
      {onCancel &&
        owners.slice(0, BUTTONS_MAX).map((owner, i) => (
          <button key={owner} type="button" onClick={() => onCancel({ name: locks[i], owner })}>
            Cancel wait of <Name text={owner} />…
          </button>
        ))}
    </p>
  );
}

function WaitTable({ waits }: { readonly waits: Waits }) {
  return (
    <>
      <Table caption="Longest waits" columns={['Waiter', '#Waits', 'For', 'Held by', '#Since']}>
        {waits.locks.map((lock) => (
          <WaitRow key={lock.name} lock={lock} />
        ))}
      </Table>
      {waits.truncated && <p class="quiet">More locks have waiters. Choose “With waiters” to list them.</p>}
    </>
  );
}

/** One row for each lock, so that a long queue doesn't hide the other locks. */
function WaitRow({ lock }: { readonly lock: WaitedLock }) {
  const [first] = lock.waiters;
  const holder = lock.holders.at(0);
  const unnamed = lock.holderCount > 0 ? 'changing hands' : 'nobody';
  return (
    <tr>
      <th scope="row">
        <Owner {...first} />
        <Principal name={first.principal} />
        {first.standby && <span class="quiet"> standby</span>}
        {lock.queueLength > 1 && <span class="quiet"> and {counted(lock.queueLength - 1, 'other')}</span>}
      </th>
      <td class="number">{waited(first)}</td>
      <td>
        <LockLink name={lock.name} />
      </td>
      <td>
        {holder ? <Owner {...holder} /> : <span class="quiet">{unnamed}</span>}
        <Principal name={holder?.principal} />
        {lock.holderCount > 1 && <span class="quiet"> and {counted(lock.holderCount - 1, 'other')}</span>}
        {lock.delayEndsInMs !== undefined && <span class="quiet"> (lock delay)</span>}
      </td>
      <td class="number">{holder && lasted(holder.heldMs, holder.heldAtLeast)}</td>
    </tr>
  );
}
