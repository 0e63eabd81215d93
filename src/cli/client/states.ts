/** `holdfast get`, `ls`, `watch`, `verify` and `force-release`. */
import { CommandError, Exit } from '../exit.ts';
import type { LockState } from '../../protocol/responses.ts';
import type { Layout } from './fitting.ts';
import { lockPages } from './lock-pages.ts';
import { isTerminal, type Row, terminalWidth, writeJson, writeTable } from './output.ts';
import { readLock } from './read-lock.ts';
import { retrying } from './retries.ts';
import { noticeLine, openClient, type ServiceFlags } from './service.ts';
import { quoted, showDuration, showHeld, showOwner, showWaited } from './text.ts';

export interface ListFlags extends ServiceFlags {
  readonly owner?: string;
}

export interface ForceFlags extends ServiceFlags {
  readonly reason?: string;
  readonly prefix?: string;
  readonly owner?: string;
  readonly yes?: boolean;
  readonly fencingToken?: number;
}

export interface VerifyFlags extends ServiceFlags {
  readonly fencingToken?: number;
}

/** As long as the commands that use the client library. */
const GET_RETRY_FOR_MS = 10_000;
const HEADER: Row = ['NAME', 'MODE', 'OWNER', 'FENCING TOKEN', 'EXPIRES IN', 'WAITING'];
const LAYOUT: Layout = { text: ['NAME', 'OWNER'], optional: ['FENCING TOKEN', 'MODE', 'EXPIRES IN'] };
const GET_HEADER: Row = [...HEADER, 'FOR', 'PRINCIPAL'];
/** A forced release needs the fencing token, so `get` keeps it longest. */
const GET_LAYOUT: Layout = {
  text: [...LAYOUT.text, 'PRINCIPAL'],
  optional: ['WAITING', 'NAME', 'EXPIRES IN', 'PRINCIPAL', 'FENCING TOKEN'],
};
const LS_HEADER: Row = [...HEADER, 'HELD FOR'];
/** `watch` drops the name first, because the user typed it. */
const WATCH_LAYOUT: Layout = { ...LAYOUT, optional: ['NAME', ...LAYOUT.optional] };
/** A terminal of this width has space for the date, too. */
const WIDTH_WITH_DATE = 120;
const PAGE_TIMEOUT_MS = 10_000;

/** Returns one row per holder, or a single row for a free lock. */
export function rowsOf({
  name,
  mode,
  limit,
  holders,
  queueLength,
  delayEndsInMs,
  sessionOwners,
}: Omit<LockState, 'revision' | 'source' | 'ageMs'>): Row[] {
  const waiting = String(queueLength);
  if (holders.length === 0 && delayEndsInMs !== undefined)
    return [[name, 'delayed', '', '', showDuration(delayEndsInMs), waiting]];
  const taken = holders.reduce((sum, { permits = 1 }) => sum + permits, 0);
  const kind = limit === undefined ? (mode ?? 'free') : `${mode} ${taken}/${limit}`;
  if (holders.length === 0) return [[name, kind, '', '', '', waiting]];
  return holders.map(({ fencingToken, expiresInMs, ...holder }) => {
    return [
      name,
      kind,
      showOwner(holder) || (sessionOwners?.[fencingToken] ?? ''),
      String(fencingToken),
      showDuration(expiresInMs),
      waiting,
    ];
  });
}

/** A list has the time of each lock's oldest holder, which is the first. */
function listedRows(lock: LockState): Row[] {
  return rowsOf(lock).map((row, i) => [...row, i === 0 ? showHeld(lock) : '']);
}

export async function get(name: string, flags: ServiceFlags): Promise<void> {
  const state = await retrying(() => readLock<LockState>(name, '?waiters=true', flags), GET_RETRY_FOR_MS);
  if (flags.json) return writeJson(state);
  const { holders, waiters = [], queueLength } = state;
  const rows = [
    ...rowsOf(state).map((row, i) => [...row, showHeld(holders[i] ?? {}), holders[i]?.principal ?? '']),
    ...waiters.map((waiter) => {
      const cells = [
        name,
        waiter.standby ? 'standby' : 'waiting',
        showOwner(waiter),
        '',
        '',
        String(queueLength),
      ];
      return [...cells, showWaited(waiter), waiter.principal ?? ''];
    }),
  ];
  const end = rows.some((row) => row.at(-1) !== '') ? undefined : -1;
  writeTable({
    header: GET_HEADER.slice(0, end),
    rows: rows.map((row) => row.slice(0, end)),
    layout: GET_LAYOUT,
  });
  if (queueLength > waiters.length)
    process.stderr.write(noticeLine(`${queueLength - waiters.length} more waiters are not shown`));
}

export async function ls(prefix: string | undefined, flags: ListFlags): Promise<void> {
  const rows: Row[] = [];
  let count = 0;
  if (flags.json) process.stdout.write('{"locks":[');
  for await (const locks of lockPages({ ...flags, prefix }, PAGE_TIMEOUT_MS))
    for (const state of locks) {
      if (flags.json) process.stdout.write(`${count++ === 0 ? '' : ',\n'}${JSON.stringify(state)}`);
      // A table needs all rows to compute its column widths. A pipe gets each row immediately.
      else if (isTerminal()) rows.push(...listedRows(state));
      else writeTable({ header: LS_HEADER, rows: listedRows(state) });
    }
  if (flags.json) process.stdout.write(']}\n');
  else if (isTerminal()) writeTable({ header: LS_HEADER, rows, layout: LAYOUT });
}

/** Runs until it is interrupted. */
export async function watch(name: string, flags: ServiceFlags): Promise<void> {
  for await (const state of openClient(flags).watch(name)) {
    if (flags.json) writeJson(state);
    else {
      const now = new Date().toISOString();
      const time = isTerminal() && terminalWidth() < WIDTH_WITH_DATE ? now.slice(now.indexOf('T') + 1) : now;
      const rows = rowsOf(state).map((row) => [time, ...row]);
      writeTable({ header: ['TIME', ...HEADER], rows, layout: WATCH_LAYOUT });
    }
  }
}

/** Returns whether the token holds the lock. */
export async function verify(given: string | undefined, flags: VerifyFlags): Promise<boolean> {
  const { HOLDFAST_LOCK, HOLDFAST_FENCING_TOKEN, HOLDFAST_LOCK_TOKEN } = process.env;
  const name = given ?? HOLDFAST_LOCK;
  if (!name) throw new CommandError(Exit.usage, 'no lock to verify: give its name as an argument');
  const isOurs = name === HOLDFAST_LOCK && HOLDFAST_FENCING_TOKEN !== undefined;
  const fencingToken = flags.fencingToken ?? (isOurs ? fencingTokenIn(HOLDFAST_FENCING_TOKEN) : undefined);
  const lockToken = fencingToken === undefined ? HOLDFAST_LOCK_TOKEN?.trim() : undefined;
  if (fencingToken === undefined && !lockToken) {
    throw new CommandError(Exit.usage, 'no token to verify: use --fencing-token, or set HOLDFAST_LOCK_TOKEN');
  }
  const verdict = await openClient(flags).verify(name, { fencingToken, lockToken });
  if (flags.json) writeJson(verdict);
  else if (isTerminal()) {
    process.stdout.write(
      verdict.current ? `The token holds ${quoted(name)}.\n` : `The token does not hold ${quoted(name)}.\n`,
    );
  }
  return verdict.current;
}

function fencingTokenIn(variable: string): number {
  if (/^[1-9]\d*$/.test(variable)) return Number(variable);
  // The message omits the value, which may be a lock token in the wrong variable.
  throw new CommandError(Exit.usage, 'HOLDFAST_FENCING_TOKEN must be a positive integer');
}

export async function forceRelease(name: string, flags: ForceFlags): Promise<void> {
  const { reason, fencingToken } = flags;
  if ((flags.prefix ?? flags.owner) !== undefined)
    throw new CommandError(Exit.usage, 'name a lock, or use --prefix or --owner, but not both');
  if (reason === undefined)
    throw new CommandError(Exit.usage, "required option '--reason <text>' not specified");
  const released = await openClient(flags).forceRelease(name, { reason, fencingToken });
  if (flags.json) writeJson({ released });
  else if (isTerminal()) {
    process.stdout.write(released === 0 ? `Nobody held ${quoted(name)}.\n` : `${released} released.\n`);
  }
}
