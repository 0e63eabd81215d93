/**
 * `holdfast shards …`: where slots are, and how they move when the shards file has changed.
 * Every command asks one process of the cluster; which one makes no difference.
 */
import { createInterface } from 'node:readline/promises';
import { setTimeout as pause } from 'node:timers/promises';
import { readShardsRequest } from '../../platform/config/shards.ts';
import { CommandError, Exit } from '../exit.ts';
import { isForPeople, type Row, sayToPeople, writeJson, writeTable } from './output.ts';
import { SeenPlan } from './seen-plans.ts';
import { exitCodeFor, type ServiceFlags, serviceOf } from './service.ts';
import { printable, showDuration } from './text.ts';

export interface ShardsFlags extends ServiceFlags {
  /** The shards file. */
  readonly shards?: string;
  readonly rate?: number;
  /** Don't wait until all slots have moved. */
  readonly detach?: boolean;
  /** The version of the shards that the operator saw; by default the one that `plan` saw. */
  readonly ifVersion?: number;
  /** Propose weights. */
  readonly balance?: boolean;
  /** A shard that has lost everything, and what was typed to confirm it. */
  readonly lost?: string;
  readonly yes?: string;
  readonly longestTtl?: number;
}

export interface RestoredFlags extends ServiceFlags {
  readonly longestTtl?: number;
  readonly acceptTwoHolders?: boolean;
  readonly unnoticed?: boolean;
}

interface Moves {
  readonly from: string;
  readonly to: string;
  readonly slots: number;
  readonly locks: number;
  readonly bytes: number;
}

interface Planned {
  /** Older versions don't send it. */
  readonly notes?: readonly string[];
  readonly version: number;
  readonly moves: readonly Moves[];
  readonly slotsToMove: number;
  readonly expectedMs: number;
  readonly obstacles: readonly string[];
  readonly weights?: Readonly<Record<string, number>>;
}

interface Status {
  /** Older versions send neither this nor `unowned`. */
  readonly cluster?: string;
  readonly unowned?: readonly Unowned[];
  readonly version: number;
  readonly at: string;
  readonly by: string;
  readonly paused: boolean;
  readonly movesPerSecond: number;
  readonly slotsToMove: number;
  readonly obstacles: readonly string[];
  readonly shards: readonly {
    readonly name: string;
    readonly engine: string;
    readonly weight: number;
    readonly slots: number;
    readonly locks?: number;
    readonly waiters?: number;
    readonly bytes?: number;
    readonly changesPerSecond?: number;
    readonly detail?: string;
  }[];
}

/** Slots that have had no owner for longer than a failover takes. */
interface Unowned {
  readonly shard?: string;
  readonly slots: number;
  readonly forMs: number;
  readonly detail: string;
}

/** A shard that will be served again. */
interface Accepted {
  readonly slots: number;
  readonly waitMs: number;
  readonly waitFrom?: 'stated' | 'noted' | 'unnoted';
}

const FILE_DEFAULT = 'shards.yaml';
const CHANGED_ADVICE = 'look at holdfast shards status, and run holdfast shards plan before the next apply';
const POLL_MS = 500;
const BAR_CHARACTERS = 30;
/** Reasons to wait that are gone sooner are not told: processes need a second or two to reach a new shard. */
const PATIENCE_MS = 4_000;
/** How often reasons that stay are told again. */
const REMIND_MS = 10_000;

export async function status(flags: ShardsFlags): Promise<void> {
  const now = await ask<Status>(flags, 'GET', '');
  if (flags.json) return writeJson(now);
  writeTable({
    header: ['SHARD', 'ENGINE', 'WEIGHT', 'SLOTS', 'LOCKS', 'WAITING', 'SIZE', 'CHANGES/S', 'STATE'],
    rows: now.shards.map((shard): Row => {
      const { name, engine, weight, slots, locks, waiters, bytes, changesPerSecond, detail } = shard;
      const counts = [weight, slots, locks, waiters].map((count) => String(count ?? '?'));
      const size = bytes === undefined ? '?' : showBytes(bytes);
      return [name, engine, ...counts, size, String(changesPerSecond ?? '?'), detail ?? stateOf(name, now)];
    }),
  });
  for (const group of now.unowned ?? []) warn(unownedText(group));
  sayToPeople(`\n${sentenceOf(now)}`);
}

function stateOf(name: string, { unowned = [] }: Status): string {
  const slots = unowned.reduce((sum, group) => sum + (group.shard === name ? group.slots : 0), 0);
  return slots === 0 ? 'ok' : `${slots} slots without an owner`;
}

function unownedText({ slots, forMs, detail }: Unowned): string {
  return `${slots} slots have had no owner for ${showDuration(forMs)}: ${detail}`;
}

/** For people and for the logs of scripts. */
function warn(message: string): void {
  process.stderr.write(`holdfast: ${printable(message)}\n`);
}

export async function plan(flags: ShardsFlags): Promise<void> {
  const content = flags.balance ? { balance: true } : readShardsRequest(fileOf(flags));
  const before = await ask<Status>(flags, 'GET', '?brief=true');
  const planned = await ask<Planned>(flags, 'POST', '/plan', { ...content, movesPerSecond: flags.rate });
  try {
    seenPlanOf(flags, before).write(content, { version: planned.version, weights: weightsText(before) });
  } catch (error) {
    warn(
      `this plan can't be recorded (${(error as Error).message}); ` +
        `to notice a change by another operator, run apply with --if-version ${planned.version}`,
    );
  }
  if (flags.json) return writeJson(planned);
  for (const note of planned.notes ?? []) warn(note);
  const weights = Object.entries(planned.weights ?? {});
  for (const [name, weight] of weights) process.stdout.write(`${name}: weight ${weight}\n`);
  if (weights.length > 0)
    sayToPeople('\nWrite these weights into the shards file and apply it. It would move:\n');
  tell(planned);
}

/** Applies the file, and waits until all slots are where they should be. */
export async function apply(flags: ShardsFlags): Promise<void> {
  if (flags.lost !== undefined) return declareLost(flags.lost, flags);
  if (flags.yes !== undefined || flags.longestTtl !== undefined)
    throw new CommandError(Exit.usage, '--yes and --longest-ttl belong to --lost');
  const content = readShardsRequest(fileOf(flags));
  const before = await ask<Status>(flags, 'GET', '?brief=true');
  const seen = seenPlanOf(flags, before);
  const now = { version: before.version, weights: weightsText(before) };
  const version = flags.ifVersion ?? seen.expectedVersion(content, now);
  const wanted = { ...content, movesPerSecond: flags.rate, version };
  const planned = await ask<Planned>(flags, 'POST', '/plan', wanted);
  if (!flags.json) tell(planned);
  const applied = await ask<Status>(flags, 'POST', '/apply', wanted);
  try {
    seen.delete();
  } catch (error) {
    warn(
      `the record of the plan can't be deleted, so the next apply needs a new plan: ${(error as Error).message}`,
    );
  }
  const { notes = [] } = planned;
  if (!flags.json) for (const note of notes) warn(note);
  report(flags, { ...(await follow(flags, applied, planned.slotsToMove)), ...(flags.json && { notes }) });
}

export async function halt(flags: ShardsFlags): Promise<void> {
  report(flags, await ask<Status>(flags, 'POST', '/pause', {}));
}

export async function goOn(call: 'resume' | 'undo', flags: ShardsFlags): Promise<void> {
  const rate = flags.rate === undefined ? {} : { movesPerSecond: flags.rate };
  const begun = await ask<Status>(flags, 'POST', `/${call}`, rate);
  report(flags, await follow(flags, begun, begun.slotsToMove));
}

/** Lets a shard that went back in time be served again with the data that it has. */
export async function restored(name: string, flags: RestoredFlags): Promise<void> {
  const { longestTtl: longestTtlMs, acceptTwoHolders, unnoticed } = flags;
  const body = { shard: name, longestTtlMs, acceptTwoHolders, unnoticed };
  const done = await ask<Accepted>(flags, 'POST', '/restored', body);
  if (flags.json) return writeJson(done);
  const when =
    done.waitMs === 0
      ? 'at once'
      : `${showDuration(done.waitMs)} after it was halted, when no lock from before can still be held`;
  process.stdout.write(
    `Shard ${name} is accepted with ${done.slots} slots. It is served again ${when}.${reasonOf(done)}\n`,
  );
}

/** Makes the slots of a shard anew that has lost everything. */
async function declareLost(name: string, flags: ShardsFlags): Promise<void> {
  const typed = flags.yes ?? (await askToType(name));
  if (typed !== name)
    throw new CommandError(
      Exit.usage,
      `nothing was done: type the name of the shard, or confirm with --yes ${name}`,
    );
  const body = { shard: name, longestTtlMs: flags.longestTtl };
  const done = await ask<Accepted>(flags, 'POST', '/lost', body);
  if (flags.json) return writeJson(done);
  process.stdout.write(
    `Shard ${name} has ${done.slots} slots again, without locks. They are served in ${showDuration(done.waitMs)}, when no lost lock can still be held.${reasonOf(done)}\n`,
  );
}

/** Says where the time comes from for which the shard is not served. */
function reasonOf({ waitFrom }: Accepted): string {
  if (waitFrom === 'noted') return ' The other shards know of no longer TTL.';
  if (waitFrom !== 'unnoted') return '';
  return ' It is so long because not all TTLs of the last day are known. If you know the longest one, run this again with --longest-ttl.';
}

/** Returns '' where nobody can type. */
async function askToType(name: string): Promise<string> {
  if (!process.stdin.isTTY || !process.stderr.isTTY) return '';
  const terminal = createInterface({ input: process.stdin, output: process.stderr });
  const query = `All locks of shard ${name} will be forgotten. Make sure that none of its old members can come back.\nType its name to go on: `;
  try {
    return (await terminal.question(query)).trim();
  } finally {
    terminal.close();
  }
}

function fileOf({ shards }: ShardsFlags): string {
  return shards ?? (process.env['HOLDFAST_SHARDS'] || FILE_DEFAULT);
}

function seenPlanOf(flags: ShardsFlags, { cluster }: Status): SeenPlan {
  return new SeenPlan(cluster ?? serviceOf(flags).url, fileOf(flags));
}

function tell({ moves, slotsToMove, expectedMs, obstacles }: Planned): void {
  if (slotsToMove === 0) return sayToPeople('All slots are where they should be.');
  writeTable({
    header: ['FROM', 'TO', 'SLOTS', 'LOCKS', 'SIZE'],
    rows: moves.map(({ from, to, slots, locks, bytes }) => [
      from,
      to,
      String(slots),
      String(locks),
      showBytes(bytes),
    ]),
  });
  sayToPeople(`\n${slotsToMove} slots, about ${showDuration(expectedMs)}`);
  for (const obstacle of obstacles) sayToPeople(`  waits: ${obstacle}`);
}

/**
 * Shows progress until no slot has to move any more. Interrupting it does not stop the moves.
 * @param begun the state right after this command's change
 * @param all how many slots had to move then
 */
async function follow(flags: ShardsFlags, begun: Status, all: number): Promise<Status> {
  if (flags.detach) return begun;
  let tellAt = performance.now() + PATIENCE_MS;
  for (;;) {
    const now = await ask<Status>(flags, 'GET', '?brief=true');
    const left = now.slotsToMove;
    if (now.version > begun.version && weightsText(now) !== weightsText(begun)) throw replaced(now);
    // Behind a load balancer, another process may respond that has not learned of the change yet.
    if (now.version >= begun.version && (left === 0 || now.paused)) return now;
    if (isForPeople() && !flags.json) process.stdout.write(`\r${barOf(all - left, all)}\u001b[K`);
    const reasons = [...now.obstacles, ...(now.unowned ?? []).map(unownedText)].join('; ');
    if (reasons === '') tellAt = performance.now() + PATIENCE_MS;
    if (performance.now() >= tellAt) {
      process.stderr.write(`${isForPeople() ? '\n' : ''}holdfast: slots wait: ${reasons}\n`);
      tellAt = performance.now() + REMIND_MS;
    }
    await pause(POLL_MS);
  }
}

function weightsText({ shards }: Status): string {
  const used = shards.filter(({ weight }) => weight > 0);
  return used
    .map(({ name, weight }) => `${name} ${weight}`)
    .sort()
    .join();
}

function replaced({ by, version, at }: Status): CommandError {
  const message = `${by === '' ? 'somebody' : by} has changed the weights while slots were moving (version ${version}, ${at})`;
  return new CommandError(Exit.notGot, message, { cause: { code: 'shards_changed' } });
}

function barOf(done: number, all: number): string {
  const share = all === 0 ? 1 : Math.max(0, done) / all;
  const filled = Math.round(share * BAR_CHARACTERS);
  return `[${'#'.repeat(filled)}${'.'.repeat(BAR_CHARACTERS - filled)}] ${done} of ${all} slots`;
}

function report(flags: ShardsFlags, now: Status): void {
  if (flags.json) writeJson(now);
  else process.stdout.write(`${isForPeople() ? '\r\u001b[K' : ''}${sentenceOf(now)}\n`);
}

function sentenceOf({ version, slotsToMove, paused, movesPerSecond, obstacles }: Status): string {
  if (version === 0) return 'The shards are those of the birth of the cluster.';
  if (slotsToMove === 0) return 'All slots are where they should be.';
  if (paused) return `${slotsToMove} slots have yet to move; paused (holdfast shards resume).`;
  const waits = obstacles.map((obstacle) => `\n  waits: ${obstacle}`).join('');
  return `${slotsToMove} slots have yet to move, at most ${movesPerSecond} a second.${waits}`;
}

function showBytes(bytes: number): string {
  return bytes < 1024 * 1024 ? `${Math.ceil(bytes / 1024)} KiB` : `${(bytes / 1024 / 1024).toFixed(1)} MiB`;
}

async function ask<T>(flags: ServiceFlags, method: string, path: string, body?: object): Promise<T> {
  const { url, apiKey } = serviceOf(flags);
  let response: Response;
  try {
    response = await fetch(`${url}/v1/shards${path}`, {
      method,
      headers: {
        ...(apiKey !== undefined && { authorization: `Bearer ${apiKey}` }),
        ...(body !== undefined && { 'content-type': 'application/json' }),
      },
      ...(body !== undefined && { body: JSON.stringify(body) }),
    });
  } catch (error) {
    const { cause, message } = error as Error;
    const why = cause instanceof Error ? cause.message : message;
    throw new CommandError(Exit.unavailable, `${url} does not answer: ${why}`);
  }
  const text = await response.text();
  if (response.ok) return JSON.parse(text) as T;
  let problem: { code?: string; detail?: string } = {};
  try {
    problem = JSON.parse(text) as typeof problem;
  } catch {
    // Not from the service, but from something in between.
  }
  const { code = `http_${response.status}`, detail = text.slice(0, 200) } = problem;
  const advice =
    code === 'shards_changed' && (path === '/plan' || path === '/apply') ? `: ${CHANGED_ADVICE}` : '';
  throw new CommandError(exitCodeFor(code), detail + advice, { cause: { code } });
}
