/**
 * The flags and help of the client commands. Scripts start these commands often, so each one loads its code
 * only when it runs, and none loads the server's code.
 */
import { type Command, InvalidArgumentError, Option } from 'commander';
import { CommandError, Exit } from '../exit.ts';
import { choice, integer } from '../flag-values.ts';
import type { BlockedFlags } from './blocked.ts';
import type { CancelWaitFlags } from './cancel-wait.ts';
import type { AcquireFlags, RenewFlags } from './claims.ts';
import type { SkipFlags } from './jobs.ts';
import type { RunFlags } from './run/run.ts';
import type { ServiceFlags } from './service.ts';
import type { RestoredFlags, ShardsFlags } from './shards.ts';
import type { ForceFlags, ListFlags, VerifyFlags } from './states.ts';
import { parseDuration } from '../../platform/duration.ts';
import { printable, quoted } from './text.ts';
import type { TopFlags } from './top.ts';
import type { WaitFlags } from './wait/wait.ts';

const TTL_MS_MIN = 1_000;
const TTL_MS_MAX = 86_400_000;
const LIMIT_MAX = 10_000;

/** This command lists all the others, so it needs the server commands to be loaded, too. */
export const COMPLETION = 'completion';

const TTL_TEXT = 'time after which the lock expires unless it is renewed';

export function addClientCommands(program: Command): void {
  addRun(program);
  addAcquire(program);
  addRenewAndRelease(program);
  addGetAndList(program);
  addWatchAndVerify(program);
  addTop(program);
  addBlocked(program);
  addCancelWait(program);
  addForceRelease(program);
  addJobs(program);
  addStatus(program);
  addShards(program);
  addWait(program);
  addCompletion(program);
}

/** Adds a command with the flags and error output that all client commands share. */
export function clientCommand(
  program: Command,
  usage: string,
  description: string,
  examples: string,
): Command {
  const [word] = usage.split(' ');
  const name = program.parent === null ? word : `${program.name()} ${word}`;
  return program
    .command(usage)
    .description(description)
    .option('--url <url>', 'address of the service (HOLDFAST_URL; default: http://127.0.0.1:7420)')
    .option('--cluster-id <id>', 'use only addresses that lead to this cluster (HOLDFAST_CLUSTER_ID)')
    .option('--api-key <key>', 'API key; prefer HOLDFAST_API_KEY, because other users can see flags')
    .option('--ca <file>', "also trust this authority's certificate, in PEM (HOLDFAST_CA)")
    .option('--json', 'print results and errors as JSON')
    .allowExcessArguments(false)
    .showHelpAfterError(false)
    .configureOutput({
      outputError: (text, write) => write(`holdfast: ${oneLine(text)} (see holdfast ${name} --help)\n`),
    })
    .addHelpText('after', `\nExamples:\n${examples.trim().replaceAll(/^/gm, '  ')}\n`);
}

function oneLine(text: string): string {
  return printable(
    text
      .trim()
      .replace(/^error: /, '')
      // The value of a mistyped flag may be an API key.
      .replace(/^(unknown option '[^=]*)=.*'/s, "$1'")
      .replaceAll('\n', ' '),
  );
}

/** Runs `work`, then exits even if connections are open. With `--json`, errors are printed as JSON. */
export async function respond(flags: ServiceFlags, work: () => Promise<number | void>): Promise<void> {
  const { explained } = await import('./service.ts');
  const { exitWith } = await import('./output.ts');
  let code: number | void;
  try {
    code = await work();
  } catch (error) {
    const fault = explained(error);
    if (!flags.json || !(fault instanceof CommandError)) throw fault;
    process.stderr.write(`${JSON.stringify(problemOf(fault))}\n`);
    code = fault.exitCode;
  }
  await exitWith(code ?? 0);
}

function problemOf({ message, exitCode, cause }: CommandError): object {
  const { code, holder, queueLength, retryAfterMs } = (cause ?? {}) as Record<string, unknown>;
  return { error: { code: code ?? 'usage', message, exitCode, holder, queueLength, retryAfterMs } };
}

function addAcquire(program: Command): void {
  const command = clientCommand(
    program,
    'acquire <lock>',
    'acquire a lock and leave it held; print the lock token that renew and release need',
    `
HOLDFAST_LOCK_TOKEN=$(holdfast acquire deploy --ttl 10m --wait 1m) || exit
export HOLDFAST_LOCK_TOKEN
./deploy.sh
holdfast release deploy`,
  )
    .addOption(ttlOption(TTL_TEXT))
    .addOption(
      new Option('--wait <duration>', 'maximum time to wait for the lock')
        .argParser(duration(0))
        .default(0, '0, do not wait'),
    );
  withMode(command, 'user@host').action((name: string, flags: AcquireFlags) =>
    respond(flags, async () => (await import('./claims.ts')).acquire(name, flags)),
  );
}

function addRenewAndRelease(program: Command): void {
  const token = 'reading its lock token from HOLDFAST_LOCK_TOKEN or standard input';
  clientCommand(
    program,
    'renew <lock>',
    `restart the TTL of a lock, ${token}`,
    'holdfast renew deploy --ttl 5m || exit',
  )
    .option(
      '--ttl <duration>',
      'new TTL, counted from now (default: the current TTL)',
      duration(TTL_MS_MIN, TTL_MS_MAX),
    )
    .action((name: string, flags: RenewFlags) =>
      respond(flags, async () => (await import('./claims.ts')).renew(name, flags)),
    );
  clientCommand(
    program,
    'release <lock>',
    `release a lock, ${token}`,
    `
holdfast release deploy
holdfast release deploy < token-file`,
  ).action((name: string, flags: ServiceFlags) =>
    respond(flags, async () => (await import('./claims.ts')).release(name, flags)),
  );
}

function addGetAndList(program: Command): void {
  clientCommand(
    program,
    'get <lock>',
    'show who holds a lock, and who waits for it',
    `
holdfast get deploy
holdfast get --json deploy | jq .held`,
  ).action((name: string, flags: ServiceFlags) =>
    respond(flags, async () => (await import('./states.ts')).get(name, flags)),
  );
  clientCommand(
    program,
    'ls [prefix]',
    'list the locks that are held or have waiters',
    `
holdfast ls order-
holdfast ls --owner root@web-1 | cut -f 1`,
  )
    .option('--owner <label>', 'only locks held by this owner, or by its sessions')
    .action((prefix: string | undefined, flags: ListFlags) =>
      respond(flags, async () => (await import('./states.ts')).ls(prefix, flags)),
    );
}

function addWatchAndVerify(program: Command): void {
  clientCommand(
    program,
    'watch <lock>',
    'print the state of a lock now and after each change',
    'holdfast watch deploy',
  ).action((name: string, flags: ServiceFlags) =>
    respond(flags, async () => (await import('./states.ts')).watch(name, flags)),
  );
  clientCommand(
    program,
    'verify [lock]',
    'exit with 0 if the token still holds the lock, otherwise with 1',
    `
holdfast verify || exit           # in a command of holdfast run
holdfast verify deploy || exit    # the token is HOLDFAST_LOCK_TOKEN
holdfast verify deploy --fencing-token 1799125172350007 || exit`,
  )
    .option('--fencing-token <n>', 'fencing token to verify', integer(1, Number.MAX_SAFE_INTEGER))
    .action((name: string | undefined, flags: VerifyFlags) =>
      respond(flags, async () => ((await (await import('./states.ts')).verify(name, flags)) ? 0 : 1)),
    );
}

function addTop(program: Command): void {
  clientCommand(
    program,
    'top',
    'show the busiest locks, live',
    `
holdfast top --sort held
holdfast top --json --prefix order-      # once`,
  )
    .addOption(choice('--sort <by>', 'sort order', ['waiters', 'held', 'rate']).default('waiters'))
    .option('--prefix <prefix>', 'only locks whose names start with this prefix')
    .addOption(
      new Option('--interval <duration>', 'refresh interval').argParser(duration(100)).default(2_000, '2s'),
    )
    .action((flags: TopFlags) => respond(flags, async () => (await import('./top.ts')).top(flags)));
}

function addBlocked(program: Command): void {
  clientCommand(
    program,
    'blocked [prefix]',
    'show who waits for whom, longest wait first, and possible deadlocks',
    `
holdfast blocked
holdfast blocked --json | jq .cycles`,
  )
    .option('--limit <count>', 'the most locks to show (default: 100)', integer(1, 1_000))
    .option('--standbys', 'also show the standby waiters of elections and jobs')
    .action((prefix: string | undefined, flags: BlockedFlags) =>
      respond(flags, async () => (await import('./blocked.ts')).blocked(prefix, flags)),
    );
}

function addCancelWait(program: Command): void {
  clientCommand(
    program,
    'cancel-wait <lock>',
    'make waits for a lock fail, as to end a deadlock (admin only). No holder loses a lock',
    `
holdfast cancel-wait order/42 --wait-id 1799125172350018 --reason "deadlock with orders"
holdfast cancel-wait order/42 --owner stock@web-5:902 --reason "deadlock with orders"`,
  )
    .option(
      '--wait-id <n>',
      'end this one wait, as holdfast blocked shows it',
      integer(1, Number.MAX_SAFE_INTEGER),
    )
    .option(
      '--owner <label>',
      'end all waits of this owner, whatever their principal; "" for those without one',
    )
    .requiredOption('--reason <text>', 'reason to record in the history')
    .action((name: string, flags: CancelWaitFlags) =>
      respond(flags, async () => (await import('./cancel-wait.ts')).cancelWait(name, flags)),
    );
}

function addForceRelease(program: Command): void {
  clientCommand(
    program,
    'force-release [lock]',
    'release locks that others hold (admin only). This does not stop the holders: check first that they have stopped',
    `
holdfast force-release deploy --reason "web-1 is gone"
holdfast force-release --prefix import-      # only shows what matches
holdfast force-release --owner billing-7 --yes --reason "leaked locks"`,
  )
    .option('--reason <text>', 'reason to record in the history; required to release anything')
    .addOption(
      new Option('--fencing-token <n>', 'release only the holder with this fencing token')
        .argParser(integer(1, Number.MAX_SAFE_INTEGER))
        .conflicts(['prefix', 'owner']),
    )
    .option('--prefix <prefix>', 'instead of one lock: the claims on all locks with this prefix')
    .option('--owner <label>', 'instead of one lock: all claims of this owner, or of its sessions')
    .option(
      '--yes',
      'release the claims that match --prefix and --owner, instead of only showing them; exits with 0 even if none match',
    )
    .action((name: string | undefined, flags: ForceFlags) =>
      respond(flags, async () =>
        name === undefined
          ? (await import('./force-matching.ts')).forceMatching(flags)
          : (await import('./states.ts')).forceRelease(name, flags),
      ),
    );
}

function addJobs(program: Command): void {
  const group = program.command('jobs').description('show and correct the firings of scheduled jobs');
  const load = () => import('./jobs.ts');
  clientCommand(
    group,
    'ls [prefix]',
    'list the jobs, each with its last firing',
    'holdfast jobs ls\nholdfast jobs ls billing- --json',
  ).action((prefix: string | undefined, flags: ServiceFlags) =>
    respond(flags, async () => (await load()).ls(prefix, flags)),
  );
  clientCommand(
    group,
    'show <name>',
    'show the firings of a job, newest first',
    'holdfast jobs show nightly',
  ).action((name: string, flags: ServiceFlags) =>
    respond(flags, async () => (await load()).show(name, flags)),
  );
  clientCommand(
    group,
    'reset <name> <key>',
    'delete the record of a firing, so that it can run again (admin only); exit with 64 if it has none, and with 75 while it runs',
    'holdfast jobs reset nightly 2027-01-31',
  ).action((name: string, key: string, flags: ServiceFlags) =>
    respond(flags, async () => (await load()).reset(name, key, flags)),
  );
  clientCommand(
    group,
    'skip <name> <key>',
    'mark a firing as done, so that nobody runs it (admin only)',
    'holdfast jobs skip nightly 2027-01-31',
  )
    .option(
      '--keep <duration>',
      'how long to remember it (default: 24h, and the last 1,000 skips)',
      duration(TTL_MS_MIN, TTL_MS_MAX),
    )
    .action((name: string, key: string, flags: SkipFlags) =>
      respond(flags, async () => (await load()).skip(name, key, flags)),
    );
}

function addCompletion(program: Command): void {
  program
    .command(`${COMPLETION} <shell>`)
    .description('print a completion script for bash, zsh or fish')
    .allowExcessArguments(false)
    .addHelpText(
      'after',
      '\nExamples:\n  source <(holdfast completion bash)\n  holdfast completion fish | source\n',
    )
    .action(async (shell: string) => {
      const { completionOf, SHELLS } = await import('./completion.ts');
      const known = SHELLS.find((one) => one === shell.toLowerCase());
      if (known === undefined) {
        throw new CommandError(
          Exit.usage,
          `there is no completion for ${quoted(shell)}; allowed: ${SHELLS.join(', ')}`,
        );
      }
      process.stdout.write(completionOf(program, known));
    });
}

const detach = '--detach';
const detached = 'return immediately; the slots keep moving';

function rate(command: Command): Command {
  return command.option(
    '--rate <n>',
    'maximum number of slots to move per second (default: 200)',
    integer(1, 10_000),
  );
}

function withFile(command: Command): Command {
  return rate(command).option('--shards <file>', 'the shards file (HOLDFAST_SHARDS; default: shards.yaml)');
}

function addStatus(program: Command): void {
  clientCommand(
    program,
    'status',
    'show the processes, shards and problems of the cluster; exit with 1 if a problem is bad',
    'holdfast status\nholdfast status --json | jq .problems',
  ).action((flags: ServiceFlags) => respond(flags, async () => (await import('./status.ts')).status(flags)));
}

function addWait(program: Command): void {
  clientCommand(
    program,
    'wait',
    'wait until all slots are served, none moves, and the standby copies exist',
    'holdfast wait --timeout 15m',
  )
    .addOption(
      new Option(
        '--timeout <duration>',
        'exit with 75 if the cluster has not settled by then, or with 69 if no server has responded',
      )
        .argParser(duration(0))
        .default(600_000, '10m'),
    )
    .option('--no-standby', 'do not wait for standby copies, as when a process lacks the memory for them')
    .action((flags: WaitFlags) => respond(flags, async () => (await import('./wait/wait.ts')).wait(flags)));
}

function addShards(program: Command): void {
  const group = program.command('shards').description('show, change, back up and defragment the shards');
  const load = () => import('./shards.ts');
  const run = (command: Command, work: (flags: ShardsFlags) => Promise<void>): void => {
    command.action((flags: ShardsFlags) => respond(flags, () => work(flags)));
  };
  run(
    clientCommand(
      group,
      'status',
      'show the shards with their slots, locks and size',
      'holdfast shards status',
    ),
    async (flags) => (await load()).status(flags),
  );
  run(
    withFile(
      clientCommand(
        group,
        'plan',
        'show what would move if the shards file were applied',
        'holdfast shards plan\nholdfast shards plan --balance',
      ),
    ).option('--balance', 'measure the load for a few seconds, and propose weights for the current shards'),
    async (flags) => (await load()).plan(flags),
  );
  run(
    withFile(
      clientCommand(
        group,
        'apply',
        'apply the shards file to all processes, and move slots while they stay in service',
        'holdfast shards apply --rate 50\nholdfast shards apply --lost s1 --longest-ttl 10m',
      ),
    )
      .option(detach, detached)
      .addOption(ifVersion())
      .option('--accept-audit-gap', 'remove shards even if Kafka lacks some of their audit events')
      .option(
        '--lost <shard>',
        'instead of applying the file, recreate the slots of a shard that has lost all its members and data',
      )
      .option('--yes <shard>', 'confirm --lost without a prompt, by naming the shard again')
      .addOption(longestTtl()),
    async (flags) => (await load()).apply(flags),
  );
  run(clientCommand(group, 'pause', 'pause slot moves', 'holdfast shards pause'), async (flags) =>
    (await load()).pauseMoves(flags),
  );
  run(
    rate(
      clientCommand(group, 'resume', 'resume paused slot moves', 'holdfast shards resume --rate 50'),
    ).option(detach, detached),
    async (flags) => (await load()).startMoves('resume', flags),
  );
  run(
    rate(
      clientCommand(group, 'undo', 'undo the slot moves of the last change', 'holdfast shards undo'),
    ).option(detach, detached),
    async (flags) => (await load()).startMoves('undo', flags),
  );
  addRestored(group);
}

function ifVersion(): Option {
  return new Option(
    '--if-version <n>',
    'exit with 75 unless the shards have this version (default: the one that plan saw)',
  ).argParser(integer(0, Number.MAX_SAFE_INTEGER));
}

export function longestTtl(remark = 'default: the longest that the other shards have recorded'): Option {
  return new Option(
    '--longest-ttl <duration>',
    `longest TTL that any client uses, which is how long to wait (${remark})`,
  ).argParser(duration(TTL_MS_MIN, TTL_MS_MAX));
}

function addRestored(group: Command): void {
  clientCommand(
    group,
    'restored <shard>',
    'resume serving a shard that was halted because it was restored from a backup',
    'holdfast shards restored s0 --longest-ttl 10m',
  )
    .addOption(longestTtl())
    .option(
      '--accept-two-holders',
      'do not wait; a lock that a client still holds may then be granted to a second client',
    )
    .option('--unnoticed', 'the shard was restored but is not halted, because the restore was not detected')
    .action((shard: string, flags: RestoredFlags) =>
      respond(flags, async () => (await import('./shards.ts')).restored(shard, flags)),
    );
}

function addRun(program: Command): void {
  const command = clientCommand(
    program,
    'run <lock> [command...]',
    'run a command while holding a lock; wait if the lock is already held',
    `
holdfast run deploy -- ./deploy.sh
holdfast run --wait 0 reindex -- node reindex.js    # exit code 75 if the lock is held
holdfast run nightly --once "$(date +%F)" -- ./backup.sh   # once a day, on one of many machines
holdfast run mail-api --limit 3 -- ./send-mails.sh  # at most three at a time`,
  )
    .addOption(ttlOption(TTL_TEXT))
    .option(
      '--wait <duration>',
      'maximum time to wait for the lock; 0 to try only once (default: no limit once a server has responded, or 0 with --keep alone)',
      duration(0),
    )
    .addOption(
      new Option(
        '--grace <duration>',
        'time between SIGTERM and SIGKILL, at most a third of the TTL; with --once or --keep, also how long the processes that the command leaves behind may take to finish',
      )
        .argParser(duration(0))
        .default(5_000, '5s'),
    )
    .option('--standby', 'this command waits as a spare by design, so its wait raises no alert')
    .addOption(
      new Option(
        '--once <key>',
        'run the command unless it has succeeded for this key, such as a date; otherwise exit with 0',
      ).conflicts(['shared', 'limit', 'permits']),
    )
    .option(
      '--keep <duration>',
      'if the command succeeds, keep the lock for this long; with --once, remember the success instead (default: 24h, and the last 100 firings)',
      duration(TTL_MS_MIN, TTL_MS_MAX),
    )
    .option(
      '-E, --conflict-exit-code <code>',
      'exit code if the lock was not acquired',
      integer(0, 255),
      Exit.notAcquired,
    )
    .option('--lost-exit-code <code>', 'exit code if the lock was lost', integer(0, 255), Exit.lost);
  withMode(command, 'command@host:pid').action((name: string, words: string[], flags: RunFlags) =>
    respond(flags, async () => {
      // If a first `--` protects a lock name such as "-x", commander leaves the second `--` in the arguments.
      const own = words[0] === '--' ? words.slice(1) : words;
      if (own.length === 0) {
        throw new CommandError(Exit.usage, 'there is no command to run: holdfast run <lock> -- <command…>');
      }
      return (await import('./run/run.ts')).run(name, own, flags);
    }),
  );
}

function ttlOption(description: string): Option {
  return new Option('--ttl <duration>', description)
    .argParser(duration(TTL_MS_MIN, TTL_MS_MAX))
    .default(30_000, '30s');
}

function withMode(command: Command, defaultOwner: string): Command {
  return command
    .addOption(new Option('--shared', 'acquire the lock in shared mode').conflicts('limit'))
    .option('--limit <n>', 'use the lock as a semaphore with this many permits', integer(1, LIMIT_MAX))
    .option(
      '--permits <n>',
      "how many of the semaphore's permits to take (default: 1)",
      integer(1, LIMIT_MAX),
    )
    .option(
      '--owner <label>',
      `label that others see as the holder (HOLDFAST_OWNER; default: ${defaultOwner})`,
    );
}

function duration(min: number, max = Infinity): (text: string) => number {
  return (text) => {
    const ms = parseDuration(text);
    if (ms === undefined)
      throw new InvalidArgumentError('allowed: a duration such as 30s, 5m, 1h30m or 500ms');
    if (ms < min || ms > max)
      throw new InvalidArgumentError(`allowed: ${min / 1_000}s to ${max / 3_600_000}h`);
    return ms;
  };
}
