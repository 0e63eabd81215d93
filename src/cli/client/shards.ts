/**
 * `holdfast shards …`: shows which shard has which slots, and moves slots when the shards file has changed.
 */
import { createInterface } from 'node:readline/promises';
import { setTimeout as pause } from 'node:timers/promises';
import { readShardsRequest } from '../../platform/config/shards.ts';
import type { ShardRestored, ShardsPlanned, ShardsStatus, Unowned } from '../../protocol/responses.ts';
import { CommandError, Exit } from '../exit.ts';
import { isTerminal, type Row, printHint, writeJson, writeTable } from './output.ts';
import { SeenPlan } from './seen-plans.ts';
import type { ServiceFlags } from './service.ts';
import { ShardRoutes } from './shard-routes.ts';
import { printable, showDuration } from './text.ts';

export interface ShardsFlags extends ServiceFlags {
  /** The shards file. */
  readonly shards?: string;
  readonly rate?: number;
  /** Don't wait until all slots have moved. */
  readonly detach?: boolean;
  /** The version of the shards that the operator saw; by default the one that `plan` saw. */
  readonly ifVersion?: number;
  readonly acceptAuditGap?: boolean;
  /** Propose weights. */
  readonly balance?: boolean;
  /** The name of a shard that has lost all its data. `yes` must have the same value, as a confirmation. */
  readonly lost?: string;
  readonly yes?: string;
  readonly longestTtl?: number;
}

export interface RestoredFlags extends ServiceFlags {
  readonly longestTtl?: number;
  readonly acceptTwoHolders?: boolean;
  readonly unnoticed?: boolean;
}

const FILE_DEFAULT = 'shards.yaml';
const POLL_MS = 500;
const BAR_CHARACTERS = 30;
/** Obstacles that clear sooner are not printed: processes need a second or two to reach a new shard. */
const PATIENCE_MS = 4_000;
/** The interval at which lasting obstacles are printed again. */
const REMIND_MS = 10_000;

export async function status(flags: ShardsFlags): Promise<void> {
  const now = await new ShardRoutes(flags).status();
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
  for (const group of now.unowned) warn(unownedText(group));
  printHint(`\n${sentenceOf(now)}`);
}

function stateOf(name: string, { unowned }: ShardsStatus): string {
  const slots = unowned.reduce((sum, group) => sum + (group.shard === name ? group.slots : 0), 0);
  return slots === 0 ? 'ok' : `${slots} slots without an owner`;
}

function unownedText({ slots, forMs, detail }: Unowned): string {
  return `${slots} slots have had no owner for ${showDuration(forMs)}: ${detail}`;
}

/** Prints a warning, even if standard error is not a terminal. */
function warn(message: string): void {
  process.stderr.write(`holdfast: ${printable(message)}\n`);
}

export async function plan(flags: ShardsFlags): Promise<void> {
  const content = flags.balance ? { balance: true } : readShardsRequest(fileOf(flags));
  const routes = new ShardRoutes(flags);
  const before = await routes.briefStatus();
  const planned = await routes.post<ShardsPlanned>('plan', { ...content, movesPerSecond: flags.rate });
  try {
    seenPlanOf(flags, before).write(content, { version: planned.version, weights: weightsText(before) });
  } catch (error) {
    warn(
      `this plan can't be recorded (${(error as Error).message}); ` +
        `to notice a change by another operator, run apply with --if-version ${planned.version}`,
    );
  }
  if (flags.json) return writeJson(planned);
  for (const note of planned.notes) warn(note);
  const weights = Object.entries(planned.weights ?? {});
  for (const [name, weight] of weights) process.stdout.write(`${name}: weight ${weight}\n`);
  if (weights.length > 0)
    printHint('\nWrite these weights into the shards file and apply it. It would move:\n');
  printPlan(planned);
}

/** Applies the file, and waits until all slots have moved. */
export async function apply(flags: ShardsFlags): Promise<void> {
  if (flags.lost !== undefined) return declareLost(flags.lost, flags);
  if (flags.yes !== undefined || flags.longestTtl !== undefined)
    throw new CommandError(Exit.usage, '--yes and --longest-ttl can only be used with --lost');
  const content = readShardsRequest(fileOf(flags));
  const routes = new ShardRoutes(flags);
  const before = await routes.briefStatus();
  const seen = seenPlanOf(flags, before);
  const now = { version: before.version, weights: weightsText(before) };
  const version = flags.ifVersion ?? seen.expectedVersion(content, now);
  const wanted = { ...content, movesPerSecond: flags.rate, version };
  const planned = await routes.post<ShardsPlanned>('plan', wanted);
  if (!flags.json) printPlan(planned);
  const applied = await routes.post<ShardsStatus>('apply', {
    ...wanted,
    acceptAuditGap: flags.acceptAuditGap,
  });
  try {
    seen.delete();
  } catch (error) {
    warn(
      `the record of the plan can't be deleted, so the next apply needs a new plan: ${(error as Error).message}`,
    );
  }
  const { notes } = planned;
  if (!flags.json) for (const note of notes) warn(note);
  report(flags, {
    ...(await follow(routes, flags, applied, planned.slotsToMove)),
    ...(flags.json && { notes }),
  });
}

export async function pauseMoves(flags: ShardsFlags): Promise<void> {
  report(flags, await new ShardRoutes(flags).post<ShardsStatus>('pause', {}));
}

export async function startMoves(call: 'resume' | 'undo', flags: ShardsFlags): Promise<void> {
  const rate = flags.rate === undefined ? {} : { movesPerSecond: flags.rate };
  const routes = new ShardRoutes(flags);
  const begun = await routes.post<ShardsStatus>(call, rate);
  report(flags, await follow(routes, flags, begun, begun.slotsToMove));
}

/** Resumes serving a shard that was restored from a backup, with the data that it has now. */
export async function restored(name: string, flags: RestoredFlags): Promise<void> {
  const { longestTtl: longestTtlMs, acceptTwoHolders, unnoticed } = flags;
  const body = { shard: name, longestTtlMs, acceptTwoHolders, unnoticed };
  const done = await new ShardRoutes(flags).post<ShardRestored>('restored', body);
  if (flags.json) return writeJson(done);
  const when =
    done.waitMs === 0
      ? 'immediately'
      : `${showDuration(done.waitMs)} after it was halted, when no lock granted before the restore can still be held`;
  process.stdout.write(
    `Shard ${name} is accepted with ${done.slots} slots. It will be served again ${when}.${reasonOf(done)}\n`,
  );
  if (done.paused)
    process.stdout.write(
      'Moves of slots are paused. When all restored shards are accepted, run: holdfast shards resume\n',
    );
  if (done.keysWarning !== undefined) process.stderr.write(`warning: ${done.keysWarning}\n`);
}

/** Recreates the slots of a shard that has lost all its data. */
async function declareLost(name: string, flags: ShardsFlags): Promise<void> {
  const typed = flags.yes ?? (await promptForName(name));
  if (typed !== name)
    throw new CommandError(
      Exit.usage,
      `nothing was done: type the name of the shard, or confirm with --yes ${name}`,
    );
  const body = { shard: name, longestTtlMs: flags.longestTtl };
  const done = await new ShardRoutes(flags).post<ShardRestored>('lost', body);
  if (flags.json) return writeJson(done);
  process.stdout.write(
    `Shard ${name} has ${done.slots} slots again, without locks. They will be served in ${showDuration(done.waitMs)}, when no lost lock can still be held.${reasonOf(done)}\n`,
  );
}

/** Explains the length of the wait before the shard is served. */
function reasonOf({ waitFrom }: ShardRestored): string {
  if (waitFrom === 'noted') return ' No other shard has recorded a longer TTL.';
  if (waitFrom !== 'unnoted') return '';
  return ' The wait is this long because some TTLs of the last day were not recorded. If you know the longest one, run this again with --longest-ttl.';
}

/** Returns '' if there is no terminal. */
async function promptForName(name: string): Promise<string> {
  if (!process.stdin.isTTY || !process.stderr.isTTY) return '';
  const terminal = createInterface({ input: process.stdin, output: process.stderr });
  const query = `All locks of shard ${name} will be discarded. Make sure that none of its old members can come back.\nType its name to continue: `;
  try {
    return (await terminal.question(query)).trim();
  } finally {
    terminal.close();
  }
}

function fileOf({ shards }: ShardsFlags): string {
  return shards ?? (process.env['HOLDFAST_SHARDS'] || FILE_DEFAULT);
}

function seenPlanOf(flags: ShardsFlags, { cluster }: ShardsStatus): SeenPlan {
  return new SeenPlan(cluster, fileOf(flags));
}

function printPlan({ moves, slotsToMove, expectedMs, obstacles }: ShardsPlanned): void {
  if (slotsToMove === 0) return printHint('All slots are where they should be.');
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
  printHint(`\n${slotsToMove} slots, about ${showDuration(expectedMs)}`);
  for (const obstacle of obstacles) printHint(`  waiting: ${obstacle}`);
}

/**
 * Shows progress until all slots have moved. Interrupting the command does not stop the moves.
 *
 * @param begun the state right after this command's change
 * @param all the number of slots that had to move in that state
 */
async function follow(
  routes: ShardRoutes,
  flags: ShardsFlags,
  begun: ShardsStatus,
  all: number,
): Promise<ShardsStatus> {
  if (flags.detach) return begun;
  let reportAt = performance.now() + PATIENCE_MS;
  for (;;) {
    const now = await routes.briefStatus();
    const left = now.slotsToMove;
    if (now.version > begun.version && weightsText(now) !== weightsText(begun)) throw replaced(now);
    // Behind a load balancer, another process may respond that has not learned of the change yet.
    if (now.version >= begun.version && (left === 0 || now.paused)) return now;
    if (isTerminal() && !flags.json) process.stdout.write(`\r${barOf(all - left, all)}\u001b[K`);
    const reasons = [...now.obstacles, ...now.unowned.map(unownedText)].join('; ');
    if (reasons === '') reportAt = performance.now() + PATIENCE_MS;
    if (performance.now() >= reportAt) {
      process.stderr.write(`${isTerminal() ? '\n' : ''}holdfast: slots are waiting: ${reasons}\n`);
      reportAt = performance.now() + REMIND_MS;
    }
    await pause(POLL_MS);
  }
}

function weightsText({ shards }: ShardsStatus): string {
  const used = shards.filter(({ weight }) => weight > 0);
  return used
    .map(({ name, weight }) => `${name} ${weight}`)
    .sort()
    .join();
}

function replaced({ by, version, at }: ShardsStatus): CommandError {
  const message = `${by === '' ? 'somebody' : by} has changed the weights while slots were moving (version ${version}, ${at})`;
  return new CommandError(Exit.notAcquired, message, { cause: { code: 'shards_changed' } });
}

function barOf(done: number, all: number): string {
  const share = all === 0 ? 1 : Math.max(0, done) / all;
  const filled = Math.round(share * BAR_CHARACTERS);
  return `[${'#'.repeat(filled)}${'.'.repeat(BAR_CHARACTERS - filled)}] ${done} of ${all} slots`;
}

function report(flags: ShardsFlags, now: ShardsStatus): void {
  if (flags.json) writeJson(now);
  else process.stdout.write(`${isTerminal() ? '\r\u001b[K' : ''}${sentenceOf(now)}\n`);
}

function sentenceOf({ version, slotsToMove, paused, movesPerSecond, obstacles }: ShardsStatus): string {
  if (version === 0) return 'The shards have not changed since the cluster was created.';
  if (slotsToMove === 0) return 'All slots are where they should be.';
  if (paused) return `${slotsToMove} slots have yet to move; paused (holdfast shards resume).`;
  const waits = obstacles.map((obstacle) => `\n  waiting: ${obstacle}`).join('');
  return `${slotsToMove} slots have yet to move, at most ${movesPerSecond} per second.${waits}`;
}

function showBytes(bytes: number): string {
  return bytes < 1024 * 1024 ? `${Math.ceil(bytes / 1024)} KiB` : `${(bytes / 1024 / 1024).toFixed(1)} MiB`;
}
