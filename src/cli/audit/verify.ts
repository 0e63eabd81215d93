/** `holdfast audit verify`: checks the log of this machine, and compares it with the service. */
import type { AuditEvent } from '../../audit/event.ts';
import { AuditLog } from '../../audit/log/log.ts';
import { type Holder, verifySlot } from '../../audit/verify.ts';
import type { LockState } from '../../client/protocol/response.ts';
import { queryOf } from '../../client/transport/reading.ts';
import { NEVER } from '../client/history.ts';
import { withinRateLimit } from '../client/retries.ts';
import { readLock } from '../client/read-lock.ts';
import { openClient, type ServiceFlags } from '../client/service.ts';
import { quoted } from '../client/text.ts';

export interface VerifyFlags extends ServiceFlags {
  readonly audit: string;
  readonly offline?: boolean;
}

/** The result of checking the log. */
interface Checked {
  events: number;
  slots: number;
  readonly problems: string[];
  /** Keyed by lock name and fencing token. */
  readonly holders: Map<string, Holder>;
  /** For each slot, the fencing token up to which grants may have been deleted because of their age. */
  readonly deletedUpTo: Map<number, number>;
  /** For each slot with events in the default namespace, one of its locks; a held one saves a request. */
  readonly names: Map<number, string>;
  /** Undefined if retention has deleted nothing. Otherwise when the oldest events left were written, if any are. */
  readonly keptSince: string | null | undefined;
}

/** The service's claims, by name and fencing token. */
type Held = Map<string, Pick<LockState, 'name' | 'revision'>>;

const PAGE = 1_000;
/**
 * A claim granted at least this long before the check began must be in the service's first list, despite
 * clock skew.
 */
const SETTLED_MS = 5_000;

/** Returns true if it finds no problem. */
export async function verify(flags: VerifyFlags): Promise<boolean> {
  const startedAt = Date.now();
  const before = flags.offline ? undefined : await readHeld(flags);
  if (before !== undefined) await catchUp(flags);
  const checked = await checkLog(flags.audit);
  const after = flags.offline ? undefined : await readHeld(flags);
  const { problems, events, slots, holders, keptSince } = checked;
  if (before !== undefined && after !== undefined) {
    for (const [key, { name }] of before) {
      if (!after.has(key) || holders.has(key)) continue;
      const fencingToken = Number(key.slice(key.lastIndexOf(' ')));
      if (fencingToken <= unknownUpTo(await historyOf(name, flags), checked)) continue;
      problems.push(`${quoted(name)} is held with fencing token ${fencingToken}, but not in the log`);
    }
    problems.push(...(await findBehind(checked, after, flags)));
    const settled = new Date(startedAt - SETTLED_MS).toISOString();
    // A grant with a later time than this was recorded by a wrong clock, and may be old.
    const future = new Date(Date.now() + SETTLED_MS).toISOString();
    for (const [key, { lock, namespace, fencingToken, since }] of holders)
      if (namespace === undefined && (since < settled || since > future) && !before.has(key))
        problems.push(
          `${quoted(lock)} is held in the log with fencing token ${fencingToken}, but not in the service`,
        );
  }
  const compared = before === undefined ? '' : `, and the service has the same holders (${before.size})`;
  const found =
    problems.length === 0 ? `nothing is missing or changed${compared}` : `${problems.length} problems`;
  const deleted = keptSince === null ? 'all events' : `the events before ${keptSince}`;
  const scope = keptSince === undefined ? '' : `; retention has deleted ${deleted}`;
  if (flags.json) process.stdout.write(`${JSON.stringify({ events, slots, problems, keptSince })}\n`);
  else
    process.stdout.write(
      `${problems.map((one) => `${one}\n`).join('')}${events} events of ${slots} slots: ${found}${scope}\n`,
    );
  return problems.length === 0;
}

/** The service responds to a history query only once the log has everything that was committed before it. */
async function catchUp(flags: ServiceFlags): Promise<void> {
  await readLock('-', `/history?limit=1&from=${NEVER}`, flags);
}

/** A chain that merely ends early is intact, and gets its `gap` only with the slot's next event. */
async function findBehind({ names }: Checked, held: Held, flags: VerifyFlags): Promise<string[]> {
  const revisions = new Map<number, number>();
  const listed = new Map(Array.from(held.values(), ({ name, revision }) => [name, revision]));
  for (const [slot, name] of names)
    revisions.set(slot, listed.get(name) ?? (await readLock<LockState>(name, '', flags)).revision);
  await catchUp(flags);
  const log = AuditLog.openToRead(flags.audit);
  const problems = [...revisions].flatMap(([slot, revision]) => {
    const logged = log.revisionOf(slot);
    return logged < revision ? `slot ${slot}: no events of numbers ${logged + 1} to ${revision}` : [];
  });
  await log.close();
  return problems;
}

function lockOf(texts: Iterable<string>): string | undefined {
  for (const text of texts) {
    const { lock, namespace } = JSON.parse(text) as AuditEvent;
    if (lock !== undefined && namespace === undefined) return lock;
  }
  return undefined;
}

async function checkLog(folder: string): Promise<Checked> {
  const log = AuditLog.openToRead(folder);
  const { isShortened, oldestMs } = log;
  const oldest = oldestMs === null ? null : new Date(oldestMs).toISOString();
  const checked: Checked = {
    events: 0,
    slots: 0,
    problems: [],
    holders: new Map(),
    deletedUpTo: new Map(),
    names: new Map(),
    keptSince: isShortened ? oldest : undefined,
  };
  for (const [slot, head] of log.heads()) {
    const { events, problems, holders, knownAfter } = verifySlot(log.eventsOfSlot(slot), head.hash);
    if (isShortened) checked.deletedUpTo.set(slot, events === 0 ? head.number : knownAfter);
    if (events === 0 && isShortened) continue;
    checked.events += events;
    checked.slots++;
    const held = [...holders.values()].find(({ namespace }) => namespace === undefined);
    const name = problems.length === 0 ? (held?.lock ?? lockOf(log.eventsOfSlot(slot))) : undefined;
    if (name !== undefined) checked.names.set(slot, name);
    checked.problems.push(...problems.map((problem) => `slot ${slot}: ${problem}`));
    for (const holder of holders.values())
      checked.holders.set(`${holder.lock} ${holder.fencingToken}`, holder);
  }
  await log.close();
  return checked;
}

async function readHeld(flags: ServiceFlags): Promise<Held> {
  const held: Held = new Map();
  const client = openClient(flags);
  let cursor: string | undefined;
  do {
    const page = await withinRateLimit(client.list.bind(client, { limit: PAGE, cursor }));
    for (const { name, holders, revision } of page.locks)
      for (const { fencingToken } of holders) held.set(`${name} ${fencingToken}`, { name, revision });
    cursor = page.nextCursor;
  } while (cursor !== undefined);
  return held;
}

/** Returns the fencing token up to which the log may lack the grants of the lock with this history. */
function unknownUpTo(history: readonly AuditEvent[], { deletedUpTo }: Checked): number {
  const gaps = history.filter(({ event }) => event === 'gap').map(({ number }) => number);
  // Without an event, the lock's slot is unknown, so the deletions of all slots count.
  const deleted = history.length === 0 ? deletedUpTo.values() : [deletedUpTo.get(history[0].slot) ?? 0];
  return Math.max(0, ...gaps, ...deleted);
}

/** The lock's newest events, if it has any. */
async function historyOf(name: string, flags: ServiceFlags): Promise<AuditEvent[]> {
  const events: AuditEvent[] = [];
  let cursor: string | undefined;
  do {
    const rest = `/history?${queryOf({ limit: PAGE, cursor })}`;
    const page = await readLock<{ events: AuditEvent[]; nextCursor?: string }>(name, rest, flags);
    events.push(...page.events);
    cursor = page.nextCursor;
  } while (cursor !== undefined && events.length < PAGE);
  return events;
}
