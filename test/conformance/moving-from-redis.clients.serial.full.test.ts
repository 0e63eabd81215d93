/** Runs the programs of docs/guides/moving-from-redis.md beside ones that lock only in Redis or only in Holdfast. */
import { cp, mkdir, readFile, symlink, writeFile } from 'node:fs/promises';
import { delimiter, join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { Redis } from 'ioredis';
import { afterEach, beforeEach, describe, expect, test } from 'vitest';
import { until } from '../../harness/patience.ts';
import { pause, ROOT } from '../../harness/servers/holdfast.ts';
import { provideRedisPy } from '../../harness/servers/programs/python.ts';
import { startRedis } from '../../harness/servers/redis.ts';
import type { RedisServer } from '../../src/cli/dev/servers/redis.ts';
import type { Holdfast } from '../../src/client/index.ts';
import Adapter from '../../src/client/redlock/redlock.ts';
import type { Started } from '../cli/client/started.ts';
import { useWorkspaces, type Workspace } from '../cli/client/workspace.ts';
import { useServer } from '../client/live/server.ts';
import { useFolder } from '../folder.ts';
import { GO_CLIENT, goMissing, isMissing, PYTHON, PYTHON_CLIENT, pythonMissing, run } from './toolchains.ts';

const live = useServer();
const newWorkspace = useWorkspaces(live);
const goFolder = useFolder();

const GUIDE = await readFile(join(ROOT, 'docs/guides/moving-from-redis.md'), 'utf8');
const EXAMPLES = join(ROOT, 'examples/moving-from-redis');
/** The keys in Redis, and so the names in Holdfast. */
const KEYS = ['shop:account-3', 'shop:account-7'];
const [, KEY] = KEYS;
const TTL_MS = 3_000;
const REDIS_LOSS = /the lock in Redis was lost/i;
const RETURNED = 'work has returned, so its effects may stand';

/**
 * Each work prints "working", and goes on until there is a file `finish`. If it is stopped, it prints "stopped" and
 * fails. With IGNORES_LOSS it goes on instead.
 */
const TRANSFER_JS = `import { existsSync } from 'node:fs';
  import { setTimeout as sleep } from 'node:timers/promises';
  process.on('uncaughtExceptionMonitor', (error) => console.error('value:', error.value));
  export async function transfer(signal) {
    console.log('working');
    for (; !existsSync('finish'); await sleep(20)) {
      if (!signal.aborted || process.env.IGNORES_LOSS) continue;
      console.log('stopped');
      throw signal.reason;
    }
    return 'committed';
  }`;
const TRANSFER_PY = `import asyncio, os, time
def finish():
    while not os.path.exists("finish"):
        time.sleep(0.02)
def steps():
    print("working")
    if os.getenv("IGNORES_LOSS"):
        yield finish
    try:
        while not os.path.exists("finish"):
            yield lambda: time.sleep(0.02)
    except GeneratorExit:
        print("stopped")
async def transfer():
    print("working")
    while not os.path.exists("finish"):
        try:
            await asyncio.sleep(0.02)
        except asyncio.CancelledError:
            if not os.getenv("IGNORES_LOSS"):
                await asyncio.sleep(0.2)  # A second cancellation would cut this cleanup short.
                print("stopped")
                raise
`;
const mainGo = (code: string): string => `package main
  import ("context"; "fmt"; "log"; "os"; "time"
    "github.com/go-redsync/redsync/v4"; "github.com/go-redsync/redsync/v4/redis/goredis/v9"
    "github.com/redis/go-redis/v9"; "holdfast.example/holdfast"; "holdfast.example/movinglocks")
  func transfer(ctx context.Context, _ *holdfast.Group) error {
    fmt.Println("working")
    for ; ; time.Sleep(20 * time.Millisecond) {
      if _, err := os.Stat("finish"); err == nil { return nil }
      if ctx.Err() != nil && os.Getenv("IGNORES_LOSS") == "" { fmt.Println("stopped"); return ctx.Err() }
    }
  }
  func main() {
    ctx := context.Background()
    options, _ := redis.ParseURL(os.Getenv("REDIS_URL"))
    options.ReadTimeout = -1
    redisClient := redis.NewClient(options)
    holdfastClient, _ := holdfast.New(os.Getenv("HOLDFAST_URL"))
    ${code}
    if err != nil { log.Fatal(err) }
  }`;

type Variables = Record<string, string>;

let workspace: Workspace;
let server: RedisServer;
let redis: Redis;
let holdfast: Holdfast;
let goBuild: Promise<unknown> | undefined;

/** The programs have a shorter TTL, and no timeout for Redis, so that only their deadline can notice a silence. */
function printed(language: string, changes: Record<string, string>, position = 1): string {
  let code = GUIDE.split(`\`\`\`${language}\n`)[position].split('```')[0];
  for (const [text, replacement] of Object.entries(changes)) {
    expect(code).toContain(text);
    code = code.replaceAll(text, replacement);
  }
  return code;
}

function startProgram([program, ...args]: string[], variables: Variables): Started {
  const REDIS_URL = `redis://127.0.0.1:${server.port}`;
  return workspace.start(program, args, { REDIS_URL, LOCK_ROUND: 'both', ...variables });
}

async function startNode(variables: Variables = {}, changes = {}): Promise<Started> {
  const client = `'${pathToFileURL(join(ROOT, 'dist/client/index.js')).href}'`;
  const program = printed('js', {
    "'holdfast-client'": client,
    ', commandTimeout: 5_000': '',
    'ttlMs: 10_000': `ttlMs: ${TTL_MS}`,
    ...changes,
  });
  const helper = await readFile(join(EXAMPLES, 'moving-locks.js'), 'utf8');
  await writeFile(join(workspace.path, 'moving-locks.js'), helper.replaceAll("'holdfast-client'", client));
  await symlink(join(ROOT, 'node_modules'), join(workspace.path, 'node_modules'));
  await writeFile(join(workspace.path, 'package.json'), '{"type":"module"}');
  await writeFile(join(workspace.path, 'transfer.js'), TRANSFER_JS);
  await writeFile(join(workspace.path, 'main.js'), `${program}process.exit();`);
  return startProgram(['node', 'main.js'], variables);
}

async function runPython(program: string, variables: Variables): Promise<Started> {
  await writeFile(join(workspace.path, 'transfer.py'), TRANSFER_PY);
  const paths = [join(PYTHON_CLIENT, 'src'), EXAMPLES, (await provideRedisPy())?.['PYTHONPATH']];
  const code = program
    .replace('socket_timeout=5', 'socket_timeout=None')
    .replace('ttl=10', `ttl=${TTL_MS / 1_000}`);
  return startProgram([PYTHON, '-B', '-u', '-c', code], { PYTHONPATH: paths.join(delimiter), ...variables });
}

const startPython = (variables: Variables = {}): Promise<Started> =>
  runPython(printed('python', {}), variables);

function startAsyncio(variables: Variables = {}): Promise<Started> {
  const [settings] = printed('python', {
    MovingLocks: 'AsyncMovingLocks',
    Holdfast: 'AsyncHoldfast',
    'from redis import': 'from redis.asyncio import',
    'import steps': 'import transfer',
  }).split('with locks.lock');
  const block = printed('python', {}, 2).replaceAll(/^/gm, '    ');
  return runPython(`${settings}import asyncio\nasync def main():\n${block}\nasyncio.run(main())`, variables);
}

async function buildGo(): Promise<void> {
  await cp(join(EXAMPLES, 'go'), goFolder, { recursive: true });
  await mkdir(join(goFolder, 'main'));
  const code = printed('go', { '10 * time.Second': `${TTL_MS} * time.Millisecond` });
  await writeFile(join(goFolder, 'main/main.go'), mainGo(code));
  await run(goFolder, ['go', 'mod', 'edit', '-replace', `holdfast.example/holdfast=${GO_CLIENT}`]);
  await run(goFolder, ['go', 'vet', '.']);
  await run(goFolder, ['go', 'build', '-o', 'transfer', './main']);
}

async function startGo(variables: Variables = {}): Promise<Started> {
  await (goBuild ??= buildGo());
  return startProgram([join(goFolder, 'transfer')], variables);
}

/** What redlock and redis-py do in a program that knows only Redis. */
const tryInRedis = async (key: string): Promise<boolean> =>
  (await redis.set(key, 'other', 'PX', 600_000, 'NX')) !== null;
const prints = (program: Started, text: string): Promise<unknown> =>
  until(() => expect(program.stdout, program.stderr).toContain(text));
const waitsInHoldfast = (): Promise<unknown> => until(async () => (await holdfast.get(KEY)).queueLength > 0);
const finish = (): Promise<void> => writeFile(join(workspace.path, 'finish'), '');
const loseInRedis = (): Promise<unknown> => redis.set(KEY, 'other');
const loseInHoldfast = (): Promise<unknown> => holdfast.forceRelease(KEY, { reason: 'test' });

async function expectSuccess(program: Started): Promise<void> {
  await finish();
  expect(await program.exited, program.stderr).toMatchObject({ code: 0 });
  expect(program.stdout).toBe('working\n');
  expect(await redis.exists(KEYS)).toBe(0);
  for (const key of KEYS) expect(await holdfast.get(key)).toMatchObject({ held: false });
}

describe.skipIf(isMissing('REDIS_SERVER') || pythonMissing || goMissing)("the guide's program", () => {
  beforeEach(async () => {
    workspace = newWorkspace();
    server = await startRedis(workspace.path);
    redis = new Redis({ host: '127.0.0.1', port: server.port, protocol: 2 });
    holdfast = live.client();
  });

  afterEach(async () => {
    workspace.stop();
    redis.disconnect();
    await server.stop();
    await holdfast.close({ graceMs: 0 });
    for (const key of KEYS) await until(async () => !(await live.client().get(key)).held);
  });

  test('is rejected in Node if its prefix lacks that of ioredis', async () => {
    const program = await startNode({}, { "  keyPrefix: 'shop:',\n": "keyPrefix: ''," });
    expect(await program.exited).toMatchObject({ code: 1 });
    expect(program.stderr).toContain('keyPrefix "" must begin with that of ioredis: "shop:"');
  });

  test('adds in Node the part of its prefix that ioredis does not', async () => {
    const program = await startNode({}, { "{ keyPrefix: 'shop:'": "{ keyPrefix: 'sh'" });
    await prints(program, 'working');
    expect((await redis.keys('*')).sort()).toEqual(KEYS);
    await expectSuccess(program);
  });

  test('excludes the redlock adapter with the same prefix', async () => {
    const program = await startNode();
    await prints(program, 'working');
    const adapter = new Adapter(holdfast, { keyPrefix: 'shop:', retryCount: 0 });
    await expect(adapter.acquire(['account-7'], TTL_MS)).rejects.toMatchObject({
      cause: { code: 'lock_held' },
    });
    await expectSuccess(program);
  });

  describe.each([
    ['Node', startNode],
    ['Python', startPython],
    ['asyncio', startAsyncio],
    ['Go', startGo],
  ])('in %s', (language, start) => {
    test.for(['redis', 'both', 'holdfast'])('has the same names in the round %s', async (LOCK_ROUND) => {
      const program = await start({ LOCK_ROUND });
      await prints(program, 'working');
      expect((await redis.keys('*')).sort()).toEqual(LOCK_ROUND === 'holdfast' ? [] : KEYS);
      const names = await Array.fromAsync(holdfast.list(), ({ name }) => name);
      expect(names.sort()).toEqual(LOCK_ROUND === 'redis' ? [] : KEYS);
      await expectSuccess(program);
    });

    test('rejects an unknown round', async () => {
      const program = await start({ LOCK_ROUND: 'second' });
      expect(await program.exited).toMatchObject({ code: 1 });
      expect(program.stderr).toMatch(/round must be .*second/);
    });

    test('waits for a Redis-only program beyond its own TTL, and then excludes both kinds', async () => {
      await tryInRedis(KEY);
      const program = await start();
      await until(async () => /cmdstat_(eval|set:calls=[^1])/.test(await redis.info('commandstats')));
      await pause(TTL_MS);
      expect(program.stdout).toBe('');
      for (const key of KEYS) expect(await holdfast.get(key)).toMatchObject({ held: false });

      await redis.del(KEY);
      await prints(program, 'working');
      for (const key of KEYS) {
        expect(await tryInRedis(key)).toBe(false);
        expect(await holdfast.tryAcquire(key)).toBeNull();
      }
      await expectSuccess(program);
    });

    test('extends its Redis locks while it waits for a Holdfast-only program', async () => {
      const other = await holdfast.acquire(KEY);
      const program = await start();
      await waitsInHoldfast();
      await pause(1.5 * TTL_MS);
      for (const key of KEYS) expect(await tryInRedis(key)).toBe(false);
      expect(program.stdout).toBe('');

      await other.release();
      await expectSuccess(program);
    });

    test('does not start its work if a Redis lock is lost during that wait', async () => {
      const other = await holdfast.acquire(KEY);
      const program = await start();
      await waitsInHoldfast();
      await loseInRedis();
      await pause(TTL_MS);
      await other.release();
      expect(await program.exited).toMatchObject({ code: 1 });
      expect(program.stderr).toMatch(REDIS_LOSS);
      expect(program.stdout).toBe('');
      expect(await redis.get(KEY)).toBe('other');
    });

    test.for([
      ['a Redis lock is lost', loseInRedis, REDIS_LOSS],
      ['a Holdfast lock is lost', loseInHoldfast, /not held any more: forced/],
      ['both are lost', () => Promise.all([loseInRedis(), loseInHoldfast()]), /not held any more|was lost/],
    ] as const)('stops and fails when %s', async ([, lose, error]) => {
      const program = await start();
      await prints(program, 'working');
      await lose();
      expect(await program.exited).toMatchObject({ code: 1 });
      expect(program.stdout).toBe('working\nstopped\n');
      expect(program.stderr).toMatch(error);
      expect(program.stderr).not.toContain(RETURNED);
    });

    test.for([
      ['Redis', 'both', loseInRedis, 0],
      ['Redis', 'redis', loseInRedis, TTL_MS],
      ['Holdfast', 'both', loseInHoldfast, 0],
      ['Holdfast', 'holdfast', loseInHoldfast, TTL_MS / 2],
    ] as const)(
      'says that its work returned after a loss in %s, in the round %s',
      async ([, LOCK_ROUND, lose, ms]) => {
        const program = await start({ LOCK_ROUND, IGNORES_LOSS: 'true' });
        await prints(program, 'working');
        await lose();
        // Without a pause, it may be only the release that reveals the loss.
        await pause(ms);
        await finish();
        expect(await program.exited).toMatchObject({ code: 1 });
        expect(program.stderr).toContain(RETURNED);
        if (language === 'Node') expect(program.stderr).toContain('value: committed');
      },
    );

    test('stops when Redis does not respond', async () => {
      const program = await start();
      await prints(program, 'working');
      await redis.client('PAUSE', 600_000, 'WRITE');
      await prints(program, 'stopped');
    });
  });
});
