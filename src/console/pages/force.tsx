/**
 * Asks an admin for the reason for a forced release, and releases the claims that it shows. Each is named by its
 * fencing token, so a client that gets the lock in the meantime keeps it, and a retry is harmless.
 */
import type { ComponentChildren } from 'preact';
import { useState } from 'preact/hooks';
import { Confirm, ReasonField } from '../confirm.tsx';
import { count, counted } from '../format.ts';
import { Name, Owner, Principal } from '../parts.tsx';
import type { LockHolder } from '../../protocol/responses.ts';
import { lockPath, readNamed, type Rejection, request } from '../state/service.ts';

/** Browsers open about this many connections to one server. */
const OPEN_RELEASES_MAX = 6;
const REASON_BYTES_MAX = 256;

/**
 * By fencing token. `ended`: before its release. `unknown`: the release may have taken effect. `gone`: a retry has
 * found no claim, which the first release or its holder may have ended.
 */
type Outcomes = Map<number, 'released' | 'ended' | 'unknown' | 'gone'>;

interface ForceDialogProps {
  readonly name: string;
  /** The claims as they were when the dialog opened. */
  readonly holders: readonly LockHolder[];
  readonly queueLength: number;
  /** Receives a report, or undefined if the admin has cancelled and nothing has changed. */
  readonly onEnd: (report: ComponentChildren) => void;
}

export function ForceDialog({ name, holders, queueLength, onEnd }: ForceDialogProps) {
  const [reason, setReason] = useState('');
  const [outcomes] = useState<Outcomes>(() => new Map());
  const isOne = holders.length === 1;
  return (
    <Confirm
      title={
        <>
          Release <Name text={name} /> by force?
        </>
      }
      action="Release by force"
      onConfirm={() => releaseAll(name, holders, reason, outcomes)}
      onClose={() => onEnd(outcomes.size > 0 ? <Report holders={holders} outcomes={outcomes} /> : undefined)}
    >
      <p>Only {isOne ? 'this claim' : `these ${count(holders.length)} claims`} will be released:</p>
      <Claims holders={holders} label="Claims to release" />
      <p>
        {isOne ? 'Its holder' : 'A holder'} learns of this only afterwards, and may still be working on what
        the lock protects.{' '}
        {queueLength > 0 &&
          `${counted(queueLength, 'client')} waiting: the next one gets the lock at once, unless another claim or a lock delay blocks it.`}
      </p>
      <ReasonField value={reason} onInput={setReason} />
    </Confirm>
  );
}

/** Releases the claims that may still be held. The first failure stops it. */
async function releaseAll(
  name: string,
  holders: readonly LockHolder[],
  reason: string,
  outcomes: Outcomes,
): Promise<void> {
  if (new TextEncoder().encode(reason).length > REASON_BYTES_MAX)
    throw new Error(`The reason is too long: it may have ${REASON_BYTES_MAX} bytes.`);
  // After the release, it would be too late to learn that the path leads to another lock.
  await readNamed(lockPath(name), name);
  const open = stillOpen(holders, outcomes).map(({ fencingToken }) => fencingToken);
  let failure: Rejection | undefined;
  const loops = Array.from({ length: OPEN_RELEASES_MAX }, async () => {
    while (failure === undefined && open.length > 0) {
      const token = open.shift()!;
      const query = new URLSearchParams({ force: 'true', reason, fencingToken: String(token) });
      try {
        await request(`${lockPath(name)}?${query}`, 'DELETE');
        outcomes.set(token, 'released');
      } catch (error) {
        const { code } = error as Rejection;
        if (code === 'not_held') outcomes.set(token, outcomes.has(token) ? 'gone' : 'ended');
        else failure = error as Rejection;
        if (code === 'no_response' || code === 'outcome_unknown') outcomes.set(token, 'unknown');
      }
    }
  });
  await Promise.all(loops);
  if (failure === undefined) return;
  const left = counted(stillOpen(holders, outcomes).length, 'claim');
  throw new Error(`${failure.message} ${left} may still be held. It is safe to try again.`);
}

function stillOpen(holders: readonly LockHolder[], outcomes: Outcomes): LockHolder[] {
  return holders.filter(({ fencingToken }) => (outcomes.get(fencingToken) ?? 'unknown') === 'unknown');
}

function Report({
  holders,
  outcomes,
}: {
  readonly holders: readonly LockHolder[];
  readonly outcomes: Outcomes;
}) {
  const ended = holders.filter(({ fencingToken }) => outcomes.get(fencingToken) === 'ended');
  const gone = holders.filter(({ fencingToken }) => outcomes.get(fencingToken) === 'gone').length;
  const left = stillOpen(holders, outcomes).length;
  const released = holders.length - ended.length - gone - left;
  return (
    <>
      <p class={released === holders.length ? 'good' : 'warn'}>
        {released > 0 && `${counted(released, 'claim')} released by force.`}
        {ended.length === holders.length && 'Nothing was released.'}
        {gone > 0 &&
          ` ${counted(gone, 'claim')} ended, but the response to the first attempt was lost, so it is unknown what ended ${gone === 1 ? 'it' : 'them'}.`}
        {left > 0 && ` ${counted(left, 'claim')} may still be held.`}
        {ended.length > 0 && ` ${counted(ended.length, 'claim')} had already ended:`}
      </p>
      {ended.length > 0 && <Claims holders={ended} label="Claims that had already ended" />}
    </>
  );
}

function Claims({ holders, label }: { readonly holders: readonly LockHolder[]; readonly label: string }) {
  return (
    // A long list scrolls, and the keyboard can scroll it, too.
    <ul class="claims" aria-label={label} tabIndex={0}>
      {holders.map(({ fencingToken, ...holder }) => (
        <li key={fencingToken}>
          <Owner {...holder} />
          <Principal name={holder.principal} />{' '}
          <span class="quiet unbroken">fencing token {fencingToken}</span>
        </li>
      ))}
    </ul>
  );
}
