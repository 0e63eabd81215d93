/** Runs the programs of docs/guides/moving-from-redis.md beside ones that lock only in Redis or only in Holdfast. */
import { cp, readFile, symlink, writeFile } from 'node:fs/promises';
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
import type { Started } from '../cli/client/started.ts';
import { useWorkspaces, type Workspace } from '../cli/client/workspace.ts';
import { useServer } from '../client/live/server.ts';
import { isMissing, PYTHON, PYTHON_CLIENT, pythonMissing } from './toolchains.ts';

const live = useServer();
const newWorkspace = useWorkspaces(live);

const GUIDE = await readFile(join(ROOT, 'docs/guides/moving-from-redis.md'), 'utf8');
const NAMES = ['account-3', 'account-7'];
const TTL_MS = 3_000;

/** Each work prints "working", and goes on until there is a file `finish`. If it is stopped, it prints "stopped". */
const TRANSFER_JS = `import { existsSync } from 'node:fs';
  import { setTimeout as sleep } from 'node:timers/promises';
  export async function transfer(signal) {
    console.log('working');
    while (!signal.aborted && !existsSync('finish')) await sleep(20);
    if (signal.aborted) console.log('stopped');
  }`;
const TRANSFER_PY = `import os, time
def steps():
    print("working")
    try:
        while not os.path.exists("finish"):
            yield lambda: time.sleep(0.02)
    except GeneratorExit:
        print("stopped")
`;

let workspace: Workspace;
let server: RedisServer;
let redis: Redis;
let holdfast: Holdfast;

/** The program has a shorter TTL, and no timeout for Redis, so that only its deadline can notice a silence. */
function printed(language: string, changes: Record<string, string>): string {
  let code = GUIDE.split(`\`\`\`${language}\n`)[1].split('```')[0];
  for (const [text, replacement] of Object.entries(changes)) {
    expect(code).toContain(text);
    code = code.replace(text, replacement);
  }
  return code;
}

async function startNode(): Promise<Started> {
  const program = printed('js', {
    'holdfast-client': pathToFileURL(join(ROOT, 'dist/client/index.js')).href,
    ', { commandTimeout: 5_000 }': '',
    'ttlMs: 10_000': `ttlMs: ${TTL_MS}`,
  });
  await symlink(join(ROOT, 'node_modules'), join(workspace.path, 'node_modules'));
  await writeFile(join(workspace.path, 'package.json'), '{"type":"module"}');
  await writeFile(join(workspace.path, 'transfer.js'), TRANSFER_JS);
  await writeFile(join(workspace.path, 'main.js'), `${program}process.exit();`);
  return workspace.start('node', ['main.js'], { REDIS_URL: `redis://127.0.0.1:${server.port}` });
}

async function startPython(): Promise<Started> {
  const program = printed('python', {
    'socket_timeout=5': 'socket_timeout=None',
    'ttl=10': `ttl=${TTL_MS / 1_000}`,
  });
  await writeFile(join(workspace.path, 'transfer.py'), TRANSFER_PY);
  return workspace.start(PYTHON, ['-B', '-u', '-c', program], {
    REDIS_URL: `redis://127.0.0.1:${server.port}`,
    PYTHONPATH: [join(PYTHON_CLIENT, 'src'), (await provideRedisPy())?.['PYTHONPATH']].join(delimiter),
  });
}

/** What redlock and redis-py do in a program that knows only Redis. */
const tryInRedis = async (name: string): Promise<boolean> =>
  (await redis.set(name, 'other', 'PX', 600_000, 'NX')) !== null;
const prints = (program: Started, text: string): Promise<unknown> =>
  until(() => expect(program.stdout, program.stderr).toContain(text));
const waitsInHoldfast = (): Promise<unknown> =>
  until(async () => (await holdfast.get('account-7')).queueLength > 0);

async function expectSuccess(program: Started): Promise<void> {
  await writeFile(join(workspace.path, 'finish'), '');
  expect(await program.exited, program.stderr).toMatchObject({ code: 0 });
  expect(program.stdout).toBe('working\n');
  expect(await redis.exists(NAMES)).toBe(0);
  for (const name of NAMES) expect(await holdfast.get(name)).toMatchObject({ held: false });
}

describe.skipIf(isMissing('REDIS_SERVER') || pythonMissing).each([
  ['Node', startNode],
  ['Python', startPython],
])('a program that takes both locks, in %s', (_language, start) => {
  beforeEach(async () => {
    workspace = newWorkspace();
    await cp(join(ROOT, 'examples/moving-from-redis'), workspace.path, { recursive: true });
    server = await startRedis(workspace.path);
    redis = new Redis({ host: '127.0.0.1', port: server.port, protocol: 2 });
    holdfast = live.client();
  });

  afterEach(async () => {
    workspace.stop();
    redis.disconnect();
    await server.stop();
    await holdfast.close({ graceMs: 0 });
    for (const name of NAMES) await until(async () => !(await live.client().get(name)).held);
  });

  test('waits for a Redis-only program beyond its own TTL, and then excludes both kinds', async () => {
    await tryInRedis('account-7');
    const program = await start();
    await until(async () => /cmdstat_(eval|set:calls=[^1])/.test(await redis.info('commandstats')));
    await pause(TTL_MS);
    expect(program.stdout).toBe('');
    for (const name of NAMES) expect(await holdfast.get(name)).toMatchObject({ held: false });

    await redis.del('account-7');
    await prints(program, 'working');
    for (const name of NAMES) {
      expect(await tryInRedis(name)).toBe(false);
      expect(await holdfast.tryAcquire(name)).toBeNull();
    }
    await expectSuccess(program);
  });

  test('extends its Redis locks while it waits for a Holdfast-only program', async () => {
    const other = await holdfast.acquire('account-7');
    const program = await start();
    await waitsInHoldfast();
    await pause(1.5 * TTL_MS);
    for (const name of NAMES) expect(await tryInRedis(name)).toBe(false);
    expect(program.stdout).toBe('');

    await other.release();
    await expectSuccess(program);
  });

  test('does not start its work if a Redis lock is lost during that wait', async () => {
    const other = await holdfast.acquire('account-7');
    const program = await start();
    await waitsInHoldfast();
    await redis.set('account-7', 'other');
    await pause(TTL_MS);
    await other.release();
    expect(await program.exited).toMatchObject({ code: 1 });
    expect(program.stderr).toContain('The lock in Redis was lost');
    expect(program.stdout).toBe('');
    expect(await redis.get('account-7')).toBe('other');
  });

  test.for([
    ['a Redis lock is lost', () => redis.set('account-7', 'other'), 'The lock in Redis was lost'],
    [
      'a Holdfast lock is lost',
      () => holdfast.forceRelease('account-7', { reason: 'test' }),
      'LockLostError',
    ],
  ] as const)('stops and fails when %s', async ([, lose, error]) => {
    const program = await start();
    await prints(program, 'working');
    await lose();
    expect(await program.exited).toMatchObject({ code: 1 });
    expect(program.stdout).toBe('working\nstopped\n');
    expect(program.stderr).toContain(error);
  });

  test('stops when Redis does not respond', async () => {
    const program = await start();
    await prints(program, 'working');
    await redis.client('PAUSE', 600_000, 'WRITE');
    await prints(program, 'stopped');
  });
});
