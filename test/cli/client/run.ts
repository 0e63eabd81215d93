import { existsSync, readFileSync } from 'node:fs';
import { hostname, tmpdir } from 'node:os';
import { join } from 'node:path';
import { describe, expect, it } from 'vitest';
import { findProcess, HAS_PROC, listProcesses } from '../../../src/cli/client/run/process-table.ts';
import { labelOf } from '../../../src/client/process-owner.ts';
import { useServer } from '../../client/live/server.ts';
import { pause, ROOT } from '../../../harness/servers/holdfast.ts';
import { holdfast, type Ran } from '../command.ts';
import { testScenarios } from './scenarios.ts';
import { Started } from './started.ts';
import { until } from '../../../harness/patience.ts';
import { useWorkspaces } from './workspace.ts';
import { useFolder } from '../../folder.ts';

const live = useServer();
const newWorkspace = useWorkspaces(live);

const run = (...args: string[]): Promise<Ran> =>
  holdfast(['run', ...args], tmpdir(), { HOLDFAST_URL: live.server.url });
const start = (...args: string[]): Started => new Started(live.server.url, ['run', ...args]);

/** Appends the time to the file named by its argument every 10 ms, and ignores SIGTERM. */
const BEAT = `const { appendFileSync } = require('node:fs');
process.on('SIGTERM', () => {});
setInterval(() => appendFileSync(process.argv[1], Date.now() + '\\n'), 10);`;

const folder = useFolder();

/** The lock is lost soon after a fault, but not because one renewal is a few seconds late. */
const SHORT_TTL = ['--ttl', '6s', '--grace', '1s'];

/** Starts a command whose heartbeat shows whether it is still running. */
async function beating(name: string, ...flags: string[]): Promise<Started> {
  const started = start(name, ...flags, '--', process.execPath, '-e', BEAT, join(folder, name));
  await until(() => existsSync(join(folder, name)));
  return started;
}

/** Acquires and releases the lock, and checks that the command's last heartbeat came before the grant. */
async function expectGoneBeforeNextGrant(name: string): Promise<void> {
  const lock = await live.client().acquire(name, { waitMs: 60_000 });
  const grantedAt = Date.now();
  await pause(200);
  await lock.release();
  const beats = readFileSync(join(folder, name), 'utf8').trimEnd().split('\n');
  expect(Number(beats.at(-1))).toBeLessThan(grantedAt);
}

const isRunning = (pid: number): boolean => (findProcess(pid)?.state ?? 'exited') !== 'exited';

/** Starts a daemon that ignores SIGTERM: an orphan in a new session, with an empty environment. */
const DAEMON = `node -e '
const { spawn } = require("node:child_process");
const options = { detached: true, stdio: "ignore", env: {} };
spawn("/bin/sh", ["-c", "trap \\"\\" TERM; echo $$ >daemon; while [ -d bin ]; do sleep 1; done"], options).unref();'
await daemon .`;

/** Runs a script under the lock. Resolves once it has started a daemon, with the pid of the daemon. */
async function withDaemon(flags: string[]): Promise<[Started, number]> {
  const workspace = newWorkspace();
  workspace.script('job', `${DAEMON}; echo ready; read -r line`);
  const started = workspace.start('holdfast', ['run', ...flags, '--', './job']);
  await started.waitForOutput(/ready/);
  return [started, Number(workspace.read('daemon'))];
}

testScenarios(newWorkspace, (workspace, variables) => workspace.start('./scenario', [], variables));

describe('holdfast run', () => {
  it('runs the command with the lock and its fencing token, and releases the lock', async () => {
    const ran = await run('plain', '--', 'sh', '-c', 'echo "$HOLDFAST_LOCK $HOLDFAST_FENCING_TOKEN"; exit 3');
    expect(ran).toMatchObject({ code: 3, stdout: expect.stringMatching(/^plain [1-9]\d*\n$/), stderr: '' });
    expect(await live.client().get('plain')).toMatchObject({ held: false });
  });

  it.concurrent.each([
    [0, ['--ttl', '5', 'a-1', '--', 'true']],
    [143, ['a-2', '--', 'sh', '-c', 'kill -TERM $$']],
    [127, ['a-3', '--', 'no-such-command']],
    [126, ['a-4', '--', '/etc/passwd']],
    [0, ['--', '-name', '--', 'sh', '-c', '[ "$HOLDFAST_LOCK" = -name ]']],
    [127, ['a-10', '--', '']],
    [126, ['a-11', '--', '/']],
    [127, ['a-12', '--', 'a=b', 'true']],
    [64, ['a-5']],
    [64, ['a-6', '--ttl', '1x', '--', 'true']],
    [64, ['a-7', '--ttl', '999ms', '--', 'true']],
    [64, ['a-8', '--shared', '--limit', '2', '--', 'true']],
    [64, ['a\u001b[2J', '--', 'true']],
    [78, ['a-9', '--url', 'nowhere', '--', 'true']],
  ])('exits with %i for %j', async (code, args) => {
    const ran = await run(...args);
    expect(ran.code).toBe(code);
    expect(ran.stderr).toMatch(/^(holdfast: \P{Cc}*\n)?$/u);
  });

  it.concurrent.for([
    [{}, (pid: number) => labelOf('job.sh', hostname(), pid)],
    [
      { HOLDFAST_OWNER: '', OTEL_SERVICE_NAME: 'my shop' },
      (pid: number) => labelOf('my_shop', hostname(), pid),
    ],
    [{ HOLDFAST_OWNER: 'night shift', OTEL_SERVICE_NAME: 'shop' }, () => 'night shift'],
  ] as const)(
    'shares its owner with nested commands, with %j',
    async ([variables, ownerOf], { expect, task }) => {
      const workspace = newWorkspace();
      const name = `owned-${task.id}`;
      workspace.script(
        'job.sh',
        `holdfast acquire ${name}/a && holdfast run ${name}/b -- holdfast ls ${name} >locks`,
      );
      const started = workspace.start('holdfast', ['run', name, '--', './job.sh'], variables);
      expect(await started.exited).toMatchObject({ code: 0 });
      const owners = workspace
        .read('locks')
        .trimEnd()
        .split('\n')
        .map((row) => row.split('\t')[2]);
      expect(owners).toEqual(Array(3).fill(ownerOf(started.process.pid!)));
    },
  );

  it.concurrent.for(['me', ''])(
    "passes --owner %j to nested commands, unless they have the user's variable, and to no client",
    async (owner, { expect, task }) => {
      const workspace = newWorkspace();
      const name = `explicit-${task.id}`;
      workspace.script(
        'worker.mjs',
        `const { Holdfast } = await import(${JSON.stringify(join(ROOT, 'dist/client/index.js'))});
        (await new Holdfast({ url: process.env.HOLDFAST_URL }).acquire('${name}/client')).detach();`,
      );
      const script = `holdfast acquire ${name}/nested && HOLDFAST_OWNER=mine holdfast acquire ${name}/own &&
        echo $$ >pid && exec node worker.mjs`;
      const started = workspace.start('holdfast', ['run', name, '--owner', owner, '--', 'sh', '-c', script]);
      expect(await started.exited).toMatchObject({ code: 0 });
      const states = await Promise.all(
        ['nested', 'own', 'client'].map((end) => live.client().get(`${name}/${end}`)),
      );
      const ofWorker = labelOf('worker', hostname(), Number(workspace.read('pid')));
      expect(states.map(({ holders }) => holders[0].owner)).toEqual([owner, 'mine', ofWorker]);
    },
  );

  it("forwards a SIGTERM although its command's preload would exit on it", async () => {
    const workspace = newWorkspace();
    workspace.script('tracing.cjs', "process.on('SIGTERM', () => process.exit(0));");
    const script = `trap 'exit 3' TERM; echo "$NODE_OPTIONS" >options; kill -TERM $PPID; await options never & wait`;
    const NODE_OPTIONS = '--require ./tracing.cjs';
    const started = workspace.start('holdfast', ['run', 'traced', '--', 'sh', '-c', script], {
      NODE_OPTIONS,
    });
    expect(await started.exited).toEqual({ code: 3, signal: null });
    expect(workspace.read('options')).toBe(`${NODE_OPTIONS}\n`);
  });

  it('passes standard input to the command, and waits for its turn', async () => {
    const lock = await live.client().acquire('turn');
    const waiting = start('turn', '--', 'cat');
    waiting.process.stdin!.end('from the pipe');
    await until(async () => (await live.client().get('turn')).queueLength !== 0);
    expect(waiting.stdout).toBe('');
    await lock.release();
    expect(await waiting.exited).toEqual({ code: 0, signal: null });
    expect(waiting.stdout).toBe('from the pipe');
  });

  it('exits with 75, or the code in -E, when the lock is not acquired', async () => {
    await using _ = await live.client({ owner: 'some\u202ebody' }).acquire('taken');
    const tried = await run('taken', '--wait', '0', '--', 'echo', 'never');
    expect(tried).toMatchObject({ code: 75, stdout: '' });
    expect(tried.stderr).toMatch(/^holdfast: "taken" is held by "some\\u202ebody" for .*\n$/);
    expect(await run('taken', '--wait', '50ms', '-E', '9', '--', 'echo')).toMatchObject({ code: 9 });
    expect(await run('taken', '--shared', '--wait', '0', '--', 'echo')).toMatchObject({ code: 75 });
  });

  it('lets several commands run at once with --shared and --limit', async () => {
    await using _ = await live.client().acquire('readers', { mode: 'shared' });
    await using __ = await live.client().acquire('places', { mode: 'semaphore', limit: 2 });
    expect(await run('readers', '--shared', '--wait', '0', '--', 'true')).toMatchObject({ code: 0 });
    expect(await run('places', '--limit', '2', '--wait', '0', '--', 'true')).toMatchObject({ code: 0 });
  });

  it('keeps the lock after a success, and only then', async () => {
    expect(await run('once-a-day', '--keep', '1m', '--', 'false')).toMatchObject({ code: 1 });
    expect(await run('once-a-day', '--keep', '1h', '--', 'echo', 'done')).toMatchObject({ stdout: 'done\n' });
    expect(await run('once-a-day', '--keep', '1m', '--', 'echo', 'again')).toMatchObject({
      code: 75,
      stdout: '',
    });
    const [holder] = (await live.client().get('once-a-day')).holders;
    expect(holder.expiresInMs).toBeGreaterThan(3_000_000);
    expect(holder.expiresInMs).toBeLessThanOrEqual(3_600_000);
  });

  it('forwards signals to the command, and cancels its wait on a signal', async () => {
    const running = start('signals', '--', 'sh', '-c', 'trap "exit 5" HUP; echo ready; sleep 60 & wait');
    await running.waitForOutput(/ready/);
    const waiting = start('signals', '--', 'echo', 'never');
    await until(async () => (await live.client().get('signals')).queueLength !== 0);
    waiting.signal('SIGINT');
    expect(await waiting.exited).toEqual({ code: 130, signal: null });
    expect((await live.client().get('signals')).queueLength).toBe(0);
    running.signal('SIGHUP');
    expect(await running.exited).toEqual({ code: 5, signal: null });
  });

  it('ends what the command left behind before it releases the lock', async () => {
    const script = `"$@" & while ! [ -e "$4" ]; do sleep 0.05; done`;
    const started = start(
      'left',
      '--grace',
      '300ms',
      '--',
      'sh',
      '-c',
      script,
      'sh',
      process.execPath,
      '-e',
      BEAT,
      join(folder, 'left'),
    );
    await started.waitForOutput(/^holdfast: .*processes that it left/m);
    await expectGoneBeforeNextGrant('left');
    expect(await started.exited).toEqual({ code: 0, signal: null });
  });

  it('leaves a daemon running when the command ends', async () => {
    const [started, daemon] = await withDaemon(['daemon-stays']);
    started.process.stdin!.end('done\n');
    expect(await started.exited).toEqual({ code: 0, signal: null });
    expect([isRunning(daemon), started.stderr]).toEqual([true, '']);
    process.kill(daemon, 'SIGKILL');
  });

  it('dies of the SIGTERM that has killed its command, after it has released the lock', async () => {
    const started = start('terminated', '--', 'sh', '-c', 'echo ready; exec cat');
    await started.waitForOutput(/ready/);
    started.signal('SIGTERM');
    expect(await started.exited).toEqual({ code: null, signal: 'SIGTERM' });
    expect(await live.client().get('terminated')).toMatchObject({ held: false });
  });

  it('does not repeat a Ctrl-C that has reached its command right after the start', async () => {
    const workspace = newWorkspace();
    // Delays the report of the thread that spawns the command, as a busy machine does.
    workspace.script(
      'slow.cjs',
      `const { prototype } = require('node:worker_threads').Worker;
      const { emit } = prototype;
      prototype.emit = function (...args) {
        if (args[1]?.kind !== 'started') return emit.apply(this, args);
        setTimeout(() => emit.apply(this, args), 300);
      };`,
    );
    const script = `trap 'echo INT >>log' INT; trap 'exit 0' TERM
      kill -INT 0; kill -TERM $PPID; while [ -d bin ]; do sleep 0.02; done`;
    // The launcher would set the preload aside.
    const started = workspace.start(process.execPath, ['run', 'early', '--', 'sh', '-c', script], {
      NODE_OPTIONS: '--require ./slow.cjs',
    });
    expect(await started.exited).toEqual({ code: 0, signal: null });
    expect(workspace.read('log')).toBe('INT\n');
  });

  it('dies of a Ctrl-C that comes after the end of its command', async () => {
    const workspace = newWorkspace();
    const script = `(trap '' INT TERM; echo up >left; await left stop) & await left up`;
    const started = workspace.start('holdfast', [
      'run',
      'late',
      '--ttl',
      '1h',
      '--grace',
      '10m',
      '--',
      'sh',
      '-c',
      script,
    ]);
    await started.waitForOutput(/processes that it left/);
    process.kill(-started.process.pid!, 'SIGINT');
    workspace.script('left', 'stop');
    expect(await started.exited).toEqual({ code: null, signal: 'SIGINT' });
  });

  it('keeps the exit code of its command when its messages have no reader', async () => {
    const started = start('unread', '--', 'sh', '-c', 'sleep 600 & exit 3');
    started.process.stderr!.destroy();
    expect(await started.exited).toEqual({ code: 3, signal: null });
    expect(await live.client().get('unread')).toMatchObject({ held: false });
  });

  it.skipIf(!HAS_PROC)('ends leftovers and releases the lock while its standard error is full', async () => {
    const workspace = newWorkspace();
    // `yes` sleeps only once the pipe is full.
    workspace.script('job', 'yes >&2 & await /proc/$!/stat "(yes) S"; echo full >log');
    workspace.script(
      'all',
      'holdfast run clogged --ttl 1h -- ./job 2>&1 | { await go now; tail -n 1 >last; }',
    );
    const started = workspace.start('./all', []);
    await until(() => workspace.read('log') !== '');
    await using _ = await live.client().acquire('clogged', { waitMs: 60_000 });
    workspace.script('go', 'now');
    await started.exited;
    expect(workspace.read('last')).toContain('processes that it left');
  });

  it.skipIf(!HAS_PROC)(
    'renews, and ends the command at a loss, while its standard error is full',
    async () => {
      const workspace = newWorkspace();
      workspace.script('job', 'yes >&2 & await /proc/$!/stat "(yes) S"; echo $! >pid; wait');
      workspace.script('all', 'holdfast run unread --ttl 6s --grace 1s -- ./job 2>&1 | await go now');
      const started = workspace.start('./all', []);
      await until(() => workspace.read('pid') !== '');
      const client = live.client();
      const endsAt = async () => performance.now() + (await client.get('unread')).holders[0].expiresInMs;
      const first = await endsAt();
      await until(async () => (await endsAt()) > first + 1_000);
      await client.forceRelease('unread', { reason: 'test' });
      await until(() => !isRunning(Number(workspace.read('pid'))));
      workspace.script('go', 'now');
      await started.exited;
    },
  );

  it('finds orphans by their process group when it starts the command without a shell', async () => {
    const workspace = newWorkspace();
    workspace.script('a=b', '(sleep 600 & echo $! >orphan)');
    expect(await workspace.start('holdfast', ['run', 'plain-start', '--', './a=b']).exited).toMatchObject({
      code: 0,
    });
    expect(Number(workspace.read('orphan'))).toBeGreaterThan(0);
    expect(isRunning(Number(workspace.read('orphan')))).toBe(false);
  });
});

describe.skipIf(!HAS_PROC)('when the lock of a command with a daemon is lost', () => {
  it.concurrent('kills it, and not the daemon of another command', async ({ expect }) => {
    const [[started, daemon], [other, otherDaemon]] = await Promise.all([
      withDaemon(['mine']),
      withDaemon(['other']),
    ]);
    await live.client().forceRelease('mine', { reason: 'test' });
    expect(await started.exited).toEqual({ code: 76, signal: null });
    expect([isRunning(daemon), isRunning(otherDaemon)]).toEqual([false, true]);
    await live.client().forceRelease('other', { reason: 'test' });
    await other.exited;
  });

  it.concurrent.for(['outer', 'inner'])(
    'kills it in a nested run that loses its %s lock',
    async (lost, { expect }) => {
      const [started, daemon] = await withDaemon([`outer-${lost}`, '--', 'holdfast', 'run', `inner-${lost}`]);
      await live.client().forceRelease(`${lost}-${lost}`, { reason: 'test' });
      expect(await started.exited).toEqual({ code: 76, signal: null });
      expect(isRunning(daemon)).toBe(false);
    },
  );

  it.concurrent('kills it even if the whole process group of holdfast run was killed', async ({ expect }) => {
    const [started, daemon] = await withDaemon(['group-killed', ...SHORT_TTL]);
    process.kill(-started.process.pid!, 'SIGKILL');
    await using _ = await live.client().acquire('group-killed', { waitMs: 60_000 });
    expect(isRunning(daemon)).toBe(false);
  });
});

describe('when the lock is lost', () => {
  it.concurrent('ends the command in time even if holdfast run is stopped', async () => {
    const started = await beating('stopped', ...SHORT_TTL);
    started.signal('SIGSTOP');
    await expectGoneBeforeNextGrant('stopped');
    started.signal('SIGCONT');
    expect(await started.exited).toEqual({ code: 76, signal: null });
    expect(started.stderr).toMatch(/^holdfast: .*"stopped".*; the command was ended\n$/);
  });

  it.concurrent('ends the command in time even if holdfast run is killed', async () => {
    const started = await beating('killed', ...SHORT_TTL);
    started.signal('SIGKILL');
    await expectGoneBeforeNextGrant('killed');
  });

  it.concurrent('kills the command at once when an admin released the lock', async () => {
    const started = await beating('forced', '--lost-exit-code', '9');
    const path = `${live.server.url}/v1/locks/forced?force=true&reason=test`;
    expect((await fetch(path, { method: 'DELETE' })).status).toBe(200);
    await expectGoneBeforeNextGrant('forced');
    expect(await started.exited).toEqual({ code: 9, signal: null });
  });
});

describe('when the server does not respond', () => {
  it('exits without waiting for the release of a lock that it could not renew', async () => {
    const started = start('silent', ...SHORT_TTL, '--', 'sh', '-c', 'echo ready; exec cat');
    await started.waitForOutput(/ready/);
    live.server.signal('SIGSTOP');
    const exited = await started.exited;
    live.server.signal('SIGCONT');
    expect(exited).toEqual({ code: 76, signal: null });
    expect(started.stderr).toMatch(/^holdfast: .*"silent".*; the command was ended\n$/);
  });
});

describe('when the server is killed', () => {
  it('continues if the server returns in time; otherwise the command gets SIGTERM first', async () => {
    const long = start('long', '--ttl', '60s', '--', 'sh', '-c', 'echo ready; read line; echo $line');
    const short = start(
      'short',
      ...SHORT_TTL,
      '--',
      'sh',
      '-c',
      'trap "echo told" TERM; echo ready; sleep 60 & wait; wait',
    );
    const stubborn = await beating('stubborn', ...SHORT_TTL);
    await Promise.all([long.waitForOutput(/ready/), short.waitForOutput(/ready/)]);
    // Kill the guard of this run, so that it has to enforce the deadline itself.
    const guards = listProcesses().filter(
      ({ pid, parent, group }) => parent === stubborn.process.pid && group === pid,
    );
    process.kill(guards[0].pid, 'SIGKILL');
    await live.server.kill();
    await short.waitForOutput(/told/);
    expect(await short.exited).toEqual({ code: 76, signal: null });
    await live.startAgain();
    await expectGoneBeforeNextGrant('stubborn');
    expect(await stubborn.exited).toEqual({ code: 76, signal: null });
    long.process.stdin!.end('still here\n');
    expect(await long.exited).toEqual({ code: 0, signal: null });
    expect(long.stdout).toContain('still here');
  });
});
