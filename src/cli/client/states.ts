/** `holdfast get`, `ls`, `watch`, `verify`, `force-release`: how locks stand, and what admins do about it. */
import type { LockState } from '../../client/index.ts';
import { CommandError, Exit } from '../exit.ts';
import type { Layout } from './fitting.ts';
import { isForPeople, type Row, terminalWidth, writeJson, writeTable } from './output.ts';
import { openClient, type ServiceFlags } from './service.ts';
import { quoted, showDuration } from './text.ts';

export interface ListFlags extends ServiceFlags {
  readonly owner?: string;
}

export interface ForceFlags extends ServiceFlags {
  readonly reason: string;
  readonly fencingToken?: number;
}

export interface VerifyFlags extends ServiceFlags {
  readonly fencingToken?: number;
}

const HEADER: Row = ['NAME', 'MODE', 'OWNER', 'FENCING TOKEN', 'EXPIRES IN', 'WAITING'];
const LAYOUT: Layout = { text: ['NAME', 'OWNER'], optional: ['FENCING TOKEN', 'MODE', 'EXPIRES IN'] };
/** The user has named the lock. */
const WATCH_LAYOUT: Layout = { ...LAYOUT, optional: ['NAME', ...LAYOUT.optional] };
/** A terminal of this width has space for the date, too. */
const WIDTH_WITH_DATE = 120;
const PAGE = 1_000;

/** One for each holder, one for a free lock. */
export function rowsOf({ name, mode, limit, holders, queueLength, delayEndsInMs }: LockState): Row[] {
  const waiting = String(queueLength);
  if (holders.length === 0 && delayEndsInMs !== undefined)
    return [[name, 'delayed', '', '', showDuration(delayEndsInMs), waiting]];
  const kind = limit === undefined ? (mode ?? 'free') : `${mode} ${holders.length}/${limit}`;
  if (holders.length === 0) return [[name, kind, '', '', '', waiting]];
  return holders.map(({ owner, fencingToken, expiresInMs }) => {
    return [name, kind, owner ?? '', String(fencingToken), showDuration(expiresInMs), waiting];
  });
}

export async function get(name: string, flags: ServiceFlags): Promise<void> {
  const state = await openClient(flags).get(name);
  if (flags.json) writeJson(state);
  else writeTable({ header: HEADER, rows: rowsOf(state), layout: LAYOUT });
}

export async function ls(prefix: string | undefined, flags: ListFlags): Promise<void> {
  const list = openClient(flags).list({ prefix, owner: flags.owner, limit: PAGE });
  const rows: Row[] = [];
  let count = 0;
  if (flags.json) process.stdout.write('{"locks":[');
  for await (const state of list) {
    if (flags.json) process.stdout.write(`${count++ === 0 ? '' : ',\n'}${JSON.stringify(state)}`);
    // A table needs to know its widths; a program can begin with what is there.
    else if (isForPeople()) rows.push(...rowsOf(state));
    else writeTable({ header: HEADER, rows: rowsOf(state) });
  }
  if (flags.json) process.stdout.write(']}\n');
  else if (isForPeople()) writeTable({ header: HEADER, rows, layout: LAYOUT });
}

/** Until it is interrupted. */
export async function watch(name: string, flags: ServiceFlags): Promise<void> {
  for await (const state of openClient(flags).watch(name)) {
    if (flags.json) writeJson(state);
    else {
      const now = new Date().toISOString();
      const time = isForPeople() && terminalWidth() < WIDTH_WITH_DATE ? now.slice(now.indexOf('T') + 1) : now;
      const rows = rowsOf(state).map((row) => [time, ...row]);
      writeTable({ header: ['TIME', ...HEADER], rows, layout: WATCH_LAYOUT });
    }
  }
}

/** Returns whether the token holds the lock. */
export async function verify(given: string | undefined, flags: VerifyFlags): Promise<boolean> {
  const { HOLDFAST_LOCK, HOLDFAST_FENCING_TOKEN, HOLDFAST_LOCK_TOKEN } = process.env;
  const name = given ?? HOLDFAST_LOCK;
  if (!name) throw new CommandError(Exit.usage, 'there is no lock to verify: name it');
  const isOurs = name === HOLDFAST_LOCK && HOLDFAST_FENCING_TOKEN !== undefined;
  const fencingToken = flags.fencingToken ?? (isOurs ? fencingTokenIn(HOLDFAST_FENCING_TOKEN) : undefined);
  const lockToken = fencingToken === undefined ? HOLDFAST_LOCK_TOKEN?.trim() : undefined;
  if (fencingToken === undefined && !lockToken) {
    throw new CommandError(
      Exit.usage,
      'there is no token to verify: --fencing-token, or HOLDFAST_LOCK_TOKEN',
    );
  }
  const verdict = await openClient(flags).verify(name, { fencingToken, lockToken });
  if (flags.json) writeJson(verdict);
  else if (isForPeople()) {
    process.stdout.write(
      verdict.current ? `It holds ${quoted(name)}.\n` : `It does not hold ${quoted(name)}.\n`,
    );
  }
  return verdict.current;
}

function fencingTokenIn(variable: string): number {
  if (/^[1-9]\d*$/.test(variable)) return Number(variable);
  // Without the value: it may be a lock token in the wrong variable.
  throw new CommandError(Exit.usage, 'HOLDFAST_FENCING_TOKEN must be a positive integer');
}

export async function forceRelease(name: string, flags: ForceFlags): Promise<void> {
  const { reason, fencingToken } = flags;
  const released = await openClient(flags).forceRelease(name, { reason, fencingToken });
  if (flags.json) writeJson({ released });
  else if (isForPeople()) {
    process.stdout.write(released === 0 ? `Nobody held ${quoted(name)}.\n` : `${released} released.\n`);
  }
}
