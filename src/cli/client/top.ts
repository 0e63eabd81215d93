/** `holdfast top`: the locks that are most contended, held longest, or acquired most often. */
import { setTimeout as pause } from 'node:timers/promises';
import { queryOf, readJson } from '../../client/transport/reading.ts';
import type { BusyLock, Top } from '../../protocol/responses.ts';
import { clipped, type Layout } from './fitting.ts';
import { isTerminal, type Row, terminalWidth, textOf, writeJson, writeTable } from './output.ts';
import { noticeLine, serversOf, type ServiceFlags } from './service.ts';
import { showHeld, showMissing } from './text.ts';

export interface TopFlags extends ServiceFlags {
  readonly sort: keyof typeof BY;
  readonly prefix?: string;
  /** In milliseconds. */
  readonly interval: number;
}

/** A row of the table. */
interface Shown extends BusyLock {
  readonly mode: string | undefined;
  readonly changesPerSecond: number;
}

interface Found extends Pick<Top, 'missing'> {
  readonly locks: readonly Shown[];
}

const ROWS = 20;
const LIMIT = 100;
const TIMEOUT_MS = 10_000;
const BY = { waiters: 'contention', held: 'held', rate: 'rate' } as const;
const HEADER: Row = [
  'NAME',
  'WAITING',
  'HELD FOR',
  'CHANGES/S',
  'MODE',
  'HOLDERS',
  'OWNER',
  'WAITED 5M',
  'TAKEN 5M',
];
/** The least important column first. The sort column is never dropped. */
const OPTIONAL = ['TAKEN 5M', 'HOLDERS', 'MODE', 'CHANGES/S', 'WAITED 5M', 'OWNER', 'HELD FOR', 'WAITING'];
const SORTED_BY = { waiters: 'WAITING', held: 'HELD FOR', rate: 'CHANGES/S' } as const;
const TO_TOP = '\u001b[H';
const CLEAR_BELOW = '\u001b[J';
const CLEAR = '\u001b[2J';

/** Refreshes until it is interrupted in a terminal; otherwise prints once. */
export async function top(flags: TopFlags): Promise<void> {
  const isLive = isTerminal() && !flags.json;
  const first = await busiest(flags);
  if (isLive) process.stdout.write(CLEAR);
  const show = ({ locks, missing }: Found): boolean => {
    const warning = missing.length === 0 ? '' : showMissing(missing);
    if (isLive) process.stdout.write(screenOf(locks, warning, flags));
    else if (flags.json) writeJson({ locks: locks.slice(0, ROWS), missing });
    else {
      writeTable({ header: HEADER, rows: locks.slice(0, ROWS).map(rowOf) });
      if (warning !== '') process.stderr.write(noticeLine(warning));
    }
    return isLive;
  };
  for (let found = first; show(found); found = await busiest(flags)) await pause(flags.interval);
}

/** Returns the busiest locks, followed by locks that are merely held. */
async function busiest(flags: TopFlags): Promise<Found> {
  const servers = serversOf(flags);
  const query = (by: string): Promise<Top> =>
    readJson(servers, `/v1/top?${queryOf({ by, limit: LIMIT, prefix: flags.prefix })}`, TIMEOUT_MS);
  const responses = await Promise.all(
    flags.sort === 'held' ? [query('held')] : [query(BY[flags.sort]), query('held')],
  );
  const locks = new Map<string, Shown>();
  for (const { locks: some, windowMs } of responses) {
    for (const lock of some) if (!locks.has(lock.name)) locks.set(lock.name, shownOf(lock, windowMs));
  }
  const missing = new Set(responses.flatMap((response) => response.missing));
  return { locks: [...locks.values()], missing: [...missing] };
}

/** Each grant and each end of a claim is a change. */
function shownOf(lock: BusyLock, windowMs: number): Shown {
  const changesPerSecond = (2_000 * lock.taken) / windowMs;
  return { ...lock, mode: lock.holders[0]?.mode, changesPerSecond };
}

function screenOf(all: readonly Shown[], warning: string, { sort }: TopFlags): string {
  const { rows } = process.stdout;
  const waiting = all.reduce((sum, { queueLength }) => sum + queueLength, 0);
  const title = `${all.length} locks, ${waiting} waiting; by ${sort} (--sort ${Object.keys(BY).join('|')}); Ctrl-C to quit`;
  const shown = all.slice(0, Math.max(1, (rows || 24) - 4)).map(rowOf);
  const layout: Layout = {
    text: ['NAME', 'OWNER'],
    optional: OPTIONAL.filter((name) => name !== SORTED_BY[sort]),
  };
  const heading = [title, warning].map((line) => `${clipped(line, terminalWidth())}\n`).join('');
  return `${TO_TOP}${CLEAR_BELOW}${heading}${textOf({ header: HEADER, rows: shown, layout })}`;
}

function rowOf({ name, queueLength, changesPerSecond, mode = 'free', ...lock }: Shown): Row {
  const { holders, waited, taken } = lock;
  const held = holders.length === 0 ? '' : showHeld(lock);
  const owner = holders[0]?.owner ?? '';
  const rate = changesPerSecond.toFixed(1);
  const events = [String(waited), String(taken)];
  return [name, String(queueLength), held, rate, mode, String(holders.length), owner, ...events];
}
