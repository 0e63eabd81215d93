/** `holdfast blocked`: who waits for whom, and possible deadlocks. */
import { queryOf } from '../../client/transport/reading.ts';
import type { Cycle, WaitedLock, Waits } from '../../protocol/responses.ts';
import { Exit } from '../exit.ts';
import type { Layout } from './fitting.ts';
import { isTerminal, printHint, type Row, writeJson, writeTable } from './output.ts';
import { withinRateLimit } from './retries.ts';
import { clusterReader } from './read-lock.ts';
import { noticeLine, type ServiceFlags } from './service.ts';
import { printable, quoted, showDuration, showHeld, showMissing, showOwner, showWaited } from './text.ts';

export interface BlockedFlags extends ServiceFlags {
  readonly limit?: number;
  readonly standbys?: boolean;
}

const PRINCIPALS: Row = ['WAITER PRINCIPAL', 'HOLDER PRINCIPAL'];
const HEADER: Row = ['WAITER', 'WAITS', 'FOR', 'HELD BY', 'SINCE', ...PRINCIPALS, 'WAIT ID'];
const LAYOUT: Layout = {
  text: ['WAITER', 'FOR', 'HELD BY', ...PRINCIPALS],
  optional: [...PRINCIPALS, 'WAIT ID'],
};
/** The server lists no more waiters of one lock. */
const WAITERS_SHOWN_MAX = 100;
const NO_OWNER = '(no owner)';

/** Returns the exit code, which is 0 only if the search was complete. */
export async function blocked(prefix: string | undefined, flags: BlockedFlags): Promise<number> {
  const query = queryOf({ prefix, limit: flags.limit, standbys: flags.standbys ? 'true' : undefined });
  const read = clusterReader(flags);
  const waits = await withinRateLimit(() => read<Waits>(`/v1/waits?${query}`));
  if (flags.json) writeJson(waits);
  else writeText(waits);
  if (waits.missing.length === 0) return 0;
  process.stderr.write(noticeLine(showMissing(waits.missing), flags.json));
  return Exit.notAcquired;
}

function writeText(waits: Waits): void {
  const rows = waits.locks.flatMap(rowsOf);
  const isPrincipal = (_: string, i: number): boolean => PRINCIPALS.includes(HEADER[i]);
  // Scripts need each field at a fixed position, so only a terminal omits empty columns.
  const showsAll = !isTerminal() || rows.some((row) => row.filter(isPrincipal).some((cell) => cell !== ''));
  const shown = (row: Row): Row => row.filter((cell, i) => showsAll || !isPrincipal(cell, i));
  if (rows.length > 0) writeTable({ header: shown(HEADER), rows: rows.map(shown), layout: LAYOUT });
  else if (waits.missing.length === 0 && !waits.truncated) printHint('Nobody is blocked.');
  if (waits.cycles.length > 0 && isTerminal()) process.stdout.write('\n');
  for (const cycle of waits.cycles) process.stdout.write(`Possible deadlock: ${printable(pathOf(cycle))}\n`);
  if (waits.truncated)
    process.stderr.write(noticeLine('more locks have waiters: give a prefix, or raise --limit'));
  for (const { name, waiters, queueLength } of waits.locks) {
    if (waiters.length < WAITERS_SHOWN_MAX || waiters.length === queueLength) continue;
    const notice = `${quoted(name)} has ${queueLength} waiters, of which ${waiters.length} are shown`;
    process.stderr.write(noticeLine(notice));
  }
}

/** One row per waiter, with the oldest holder. */
function rowsOf(lock: WaitedLock): Row[] {
  const holder = lock.holders.at(0);
  return lock.waiters.map((waiter) => [
    (showOwner(waiter) || NO_OWNER) + (waiter.standby ? ' (standby)' : ''),
    showWaited(waiter),
    lock.name,
    heldBy(lock),
    showHeld(holder ?? {}),
    waiter.principal ?? '',
    holder?.principal ?? '',
    String(waiter.waitId),
  ]);
}

function heldBy({ holders, holderCount, delayEndsInMs }: WaitedLock): string {
  if (holders.length > 0)
    return (showOwner(holders[0]) || NO_OWNER) + (holderCount > 1 ? ` and ${holderCount - 1} more` : '');
  if (holderCount > 0) return '(changing hands)';
  return delayEndsInMs === undefined ? '(nobody)' : `(lock delay for ${showDuration(delayEndsInMs)} more)`;
}

function pathOf({ owners, locks }: Cycle): string {
  return [...owners.flatMap((owner, i) => [owner, locks[i]]), owners[0]].join(' → ');
}
