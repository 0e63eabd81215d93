/** One lock: who holds it, who waits for it, and what happened to it. */
import type { ComponentChildren } from 'preact';
import { useState } from 'preact/hooks';
import { Result } from '../confirm.tsx';
import type { LockHolder, LockState } from '../../protocol/responses.ts';
import { CancelWaitDialog, type Wait } from './cancel-wait.tsx';
import { ForceDialog } from './force.tsx';
import { History } from './history.tsx';
import { elapsedMs, useLive, useNow } from '../state/live.ts';
import { Loaded, Name, Owner, Table, TimeLeft } from '../parts.tsx';
import { lockPath, readNamed } from '../state/service.ts';
import { count, counted, duration, lasted, waited } from '../format.ts';

const STATE_EVERY_MS = 1_000;

interface LockPageProps {
  readonly name: string;
  readonly mayForce: boolean;
}

export function LockPage({ name, mayForce }: LockPageProps) {
  const path = lockPath(name);
  // An admin's change drops the state from before it.
  const [changes, setChanges] = useState(0);
  const read = (): Promise<LockState> => readNamed(`${path}?waiters=true`, name);
  const state = useLive(`${path} ${changes}`, read, STATE_EVERY_MS);
  const age = elapsedMs(state, useNow());
  const [forced, setForced] = useState<readonly LockHolder[]>();
  const [report, setReport] = useState<ComponentChildren>();
  const [cancelled, setCancelled] = useState<Wait>();
  const dialogEnded = (result: ComponentChildren): void => {
    setForced(undefined);
    setCancelled(undefined);
    setReport(result);
    if (result) setChanges(changes + 1);
  };
  const lock = state.value;
  const holders = lock?.holders ?? [];
  return (
    <>
      <h1>
        <Name text={name} />
      </h1>
      <Result>{report}</Result>
      <Loaded live={state} what="the lock">
        {(value) => (
          <>
            <Summary lock={value} />
            {value.held && (
              <HolderTable holders={holders} ageMs={age} onForce={mayForce ? setForced : undefined} />
            )}
            {value.queueLength > 0 && <Queue lock={value} onCancel={mayForce ? setCancelled : undefined} />}
          </>
        )}
      </Loaded>
      <History
        name={name}
        version={`${lock?.queueLength} ${holders.map(({ fencingToken, mode }) => `${fencingToken} ${mode}`).join()}`}
      />
      {forced && (
        <ForceDialog name={name} holders={forced} queueLength={lock?.queueLength ?? 0} onEnd={dialogEnded} />
      )}
      {cancelled && <CancelWaitDialog wait={cancelled} onEnd={dialogEnded} />}
    </>
  );
}

function Summary({ lock }: { readonly lock: LockState }) {
  const { held, heldMs, heldAtLeast, mode, limit, holders, queueLength, delayEndsInMs } = lock;
  const taken = holders.reduce((sum, { permits = 1 }) => sum + permits, 0);
  const ofLimit = limit === undefined ? '' : ` of ${count(limit)}`;
  const permits = taken === holders.length ? ofLimit : ` with ${count(taken)}${ofLimit} permits`;
  const since = heldMs === undefined ? '' : ` for ${lasted(heldMs, heldAtLeast)}`;
  const who = held
    ? `Held${since}, ${mode}${holders.length > 1 || limit ? `, by ${count(holders.length)}${permits}` : ''}`
    : 'Nobody holds it';
  const delay =
    delayEndsInMs === undefined ? '' : `. It will not be granted for another ${duration(delayEndsInMs)}`;
  return (
    <p class="figures">
      {who}
      {delay}.{' '}
      {queueLength === 0 ? (
        'Nobody is waiting.'
      ) : (
        <b class="warn">{counted(queueLength, 'client')} waiting.</b>
      )}
    </p>
  );
}

function Permits({ permits }: { readonly permits: number | undefined }) {
  return permits === undefined ? null : <span class="quiet"> ({counted(permits, 'permit')})</span>;
}

function PrincipalCell({ principal = '' }: Pick<LockHolder, 'principal'>) {
  return (
    <td>
      <Name text={principal} />
    </td>
  );
}

interface HolderTableProps {
  readonly holders: readonly LockHolder[];
  readonly ageMs: number;
  /** undefined if the caller may not release claims by force. */
  readonly onForce: ((holders: readonly LockHolder[]) => void) | undefined;
}

const HOLDERS_SHOWN_MAX = 100;

function HolderTable({ holders, ageMs, onForce }: HolderTableProps) {
  const hasPrincipals = holders.some(({ principal }) => principal !== undefined);
  const columns = [
    'Owner',
    ...(hasPrincipals ? ['Principal'] : []),
    '#Held for',
    '#Time left',
    '#Fencing token',
    'Metadata',
  ];
  return (
    <>
      <Table
        caption={holders.length === 1 ? 'Holder' : 'Holders'}
        columns={onForce ? [...columns, 'Release'] : columns}
      >
        {holders.slice(0, HOLDERS_SHOWN_MAX).map((holder) => (
          <tr key={holder.fencingToken}>
            <th scope="row">
              <Owner {...holder} />
              <Permits permits={holder.permits} />
            </th>
            {hasPrincipals && <PrincipalCell {...holder} />}
            <td class="number">{holder.heldMs !== undefined && lasted(holder.heldMs, holder.heldAtLeast)}</td>
            <td class="number">
              <TimeLeft expiresInMs={holder.expiresInMs} ageMs={ageMs} />
            </td>
            <td class="number">{holder.fencingToken}</td>
            <td>
              {holder.metadata === undefined ? (
                ''
              ) : (
                <code>
                  <Name text={JSON.stringify(holder.metadata)} />
                </code>
              )}
            </td>
            {onForce && (
              <td class="action">
                <button type="button" onClick={() => onForce([holder])}>
                  Release by force…
                </button>
              </td>
            )}
          </tr>
        ))}
      </Table>
      {holders.length > HOLDERS_SHOWN_MAX && (
        <p class="quiet">and {counted(holders.length - HOLDERS_SHOWN_MAX, 'other')}.</p>
      )}
      {onForce && holders.length > 1 && (
        <button type="button" onClick={() => onForce(holders)}>
          Release all {count(holders.length)} by force…
        </button>
      )}
    </>
  );
}

interface QueueProps {
  readonly lock: LockState;
  /** undefined if the caller may not cancel waits. */
  readonly onCancel: ((wait: Wait) => void) | undefined;
}

function Queue({ lock, onCancel }: QueueProps) {
  const { waiters = [], queueLength } = lock;
  const more = queueLength - waiters.length;
  const hasPrincipals = waiters.some(({ principal }) => principal !== undefined);
  return (
    <>
      <Table
        caption="Queue, next waiter first"
        columns={[
          '#Position',
          'Owner',
          ...(hasPrincipals ? ['Principal'] : []),
          'Mode',
          '#Waiting for',
          ...(onCancel ? ['Cancel'] : []),
        ]}
      >
        {waiters.map((waiter, i) => (
          // A focused button must stay with its wait while the queue moves up.
          <tr key={waiter.waitId}>
            <td class="number">{i + 1}</td>
            <th scope="row">
              <Owner {...waiter} />
              {waiter.standby && <span class="quiet"> standby</span>}
            </th>
            {hasPrincipals && <PrincipalCell {...waiter} />}
            <td>
              {waiter.mode}
              <Permits permits={waiter.permits} />
            </td>
            <td class="number">{waited(waiter)}</td>
            {onCancel && (
              <td class="action">
                <button
                  type="button"
                  disabled={waiter.ownerUnknown}
                  onClick={() => onCancel({ ...waiter, name: lock.name })}
                >
                  Cancel wait…
                </button>
              </td>
            )}
          </tr>
        ))}
      </Table>
      {more > 0 && <p class="quiet">and {counted(more, 'other')} behind them.</p>}
    </>
  );
}
