import { once } from 'node:events';
import { existsSync, readdirSync, readFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { describe, expect, it, onTestFinished } from 'vitest';
import { freePorts } from '../../../src/cli/dev/servers/ports.ts';
import { useServer } from '../../client/live/server.ts';
import { HttpClient } from '../../e2e/http.ts';
import { startHoldfast, temporaryFolder } from '../../../harness/servers/holdfast.ts';
import { holdfast, type Ran } from '../command.ts';
import { MAIN, Started } from './started.ts';

const live = useServer();
const [unusedPort] = await freePorts(1);

const call = (args: string[], settings: Record<string, string> = {}): Promise<Ran> =>
  holdfast(args, tmpdir(), { HOLDFAST_URL: live.server.url, ...settings });
const json = async (...args: string[]): Promise<unknown> =>
  JSON.parse((await call([...args, '--json'])).stdout);

it('a command with a pinned cluster acquires no lock in another one', async () => {
  const HOLDFAST_CLUSTER_ID = '0'.repeat(16);
  const { code, stderr } = await call(['acquire', 'pinned'], { HOLDFAST_CLUSTER_ID });
  expect([code, stderr]).toEqual([69, expect.stringContaining(`not to cluster ${HOLDFAST_CLUSTER_ID}`)]);
  const { cluster } = (await json('shards', 'status')) as { cluster: string };
  expect(await call(['acquire', 'pinned', '--cluster-id', cluster])).toMatchObject({ code: 0, stderr: '' });
});

it.concurrent.for([
  ['shards status', 0],
  // The service rejects this, because no slots are moving.
  ['shards pause', 64],
  ['jobs ls', 0],
  ['ls', 0],
  ['get a', 0],
  ['top', 0],
  ['blocked', 0],
  ['wait', 0],
] as const)('holdfast %s fails over to the next address', async ([command, code], { expect }) => {
  const HOLDFAST_CLUSTER_ID = (await fetch(`${live.server.url}/healthz`)).headers.get('holdfast-cluster')!;
  const run = (HOLDFAST_URL: string) => call(command.split(' '), { HOLDFAST_URL, HOLDFAST_CLUSTER_ID });
  expect(await run(`http://127.0.0.1:${unusedPort},${live.server.url}`)).toMatchObject({ code });
});

describe('a result that cannot be written', () => {
  /** @param output a shell's redirection */
  const toOutput = (output: string, ...args: string[]) =>
    new Started(
      live.server.url,
      ['-c', `exec "$@" ${output}`, 'sh', process.execPath, MAIN, ...args],
      '/bin/sh',
    );
  const hasFullDevice = existsSync('/dev/full');
  const expectLost = async (started: Started): Promise<void> => {
    expect(await started.exited).toMatchObject({ code: 74 });
    expect(started.stderr).toContain('the result could not be written');
  };

  it.each([[[]], [['--json']]])(
    'makes acquire %j release a lock that it gets after its reader has gone',
    async (flags) => {
      const earlier = await live.client().acquire('unread');
      const acquiring = toOutput('', 'acquire', 'unread', '--ttl', '1h', '--wait', '5m', ...flags);
      await once(acquiring.process.stdout!.destroy(), 'close');
      await earlier.release();
      await expectLost(acquiring);
      expect(await live.client().get('unread')).toMatchObject({ held: false });
    },
  );

  it
    .runIf(hasFullDevice)
    .each(['acquire full', 'get full --json', 'ls --json', 'watch full --json', 'audit schema'])(
    'fails %s on a full disk',
    async (line) => {
      await expectLost(toOutput('>/dev/full', ...line.split(' ')));
      expect(await live.client().get('full')).toMatchObject({ held: false });
    },
  );

  it.runIf(hasFullDevice)('makes keys create remove its key', async () => {
    const folder = await temporaryFolder();
    onTestFinished(() => folder.remove());
    const file = join(folder.path, 'keys.yaml');
    const creating = toOutput('>/dev/full', 'keys', 'create', '--principal', 'me', '--file', file);
    await expectLost(creating);
    expect(readFileSync(file, 'utf8')).not.toContain('hash:');
  });

  it('lets a command with an effect finish without its reader', async () => {
    await live.client().acquire('unseen-1', { maxHoldMs: 0 });
    const releasing = toOutput('', 'force-release', '--prefix', 'unseen-', '--yes', '--reason', 'test');
    releasing.process.stdout!.destroy();
    expect(await releasing.exited).toMatchObject({ code: 0 });
    expect(await live.client().get('unseen-1')).toMatchObject({ held: false });
  });
});

describe('a script that holds a lock', () => {
  it('acquires, renews, verifies and releases it by its token', async () => {
    const { code, stdout, stderr } = await call(['acquire', 'job', '--ttl', '1m', '--owner', 'ci']);
    expect([code, stderr]).toEqual([0, '']);
    const HOLDFAST_LOCK_TOKEN = /^([\w-]{22})\n$/.exec(stdout)![1];
    const [{ fencingToken }] = (await live.client().get('job')).holders;
    expect(await call(['renew', 'job', '--ttl', '5m'], { HOLDFAST_LOCK_TOKEN })).toMatchObject({
      code: 0,
      stdout: '',
    });
    expect((await live.client().get('job')).holders[0].expiresInMs).toBeGreaterThan(60_000);
    expect(await call(['verify', 'job'], { HOLDFAST_LOCK_TOKEN })).toMatchObject({ code: 0 });
    const inRun = { HOLDFAST_LOCK: 'job', HOLDFAST_FENCING_TOKEN: String(fencingToken) };
    expect(await call(['verify'], inRun)).toMatchObject({ code: 0 });
    expect(await call(['verify', 'job', '--fencing-token', String(fencingToken + 1)])).toMatchObject({
      code: 1,
    });
    const releasing = new Started(live.server.url, ['release', 'job']);
    releasing.process.stdin!.end(`${HOLDFAST_LOCK_TOKEN}\n`);
    expect(await releasing.exited).toMatchObject({ code: 0 });
    const empty = new Started(live.server.url, ['release', 'job']);
    empty.process.stdin!.end();
    expect(await empty.exited).toMatchObject({ code: 64 });
    const again = await call(['release', 'job'], { HOLDFAST_LOCK_TOKEN });
    expect(again).toMatchObject({
      code: 76,
      stderr: expect.stringMatching(/^holdfast: .* does not hold .*\n$/),
    });
  });

  it.concurrent.each(['release', 'renew'])(
    '%s waits for the end of a standard input only if that has brought a token',
    async (word) => {
      const { name, lockToken } = (
        await live.client().acquire(`open-input/${word}`, { ttlMs: 600_000 })
      ).detach();
      const working = new Started(live.server.url, [word, name]);
      await working.waitForOutput(/waiting up to 5s for a token/);
      working.process.stdin!.write(`${lockToken}\n`);
      // It starts later, so the first command's time limit is over when it exits.
      const without = new Started(live.server.url, [word, name]);
      expect((await without.exited).code).toBe(64);
      expect(without.stderr).toContain('no lock token given');
      expect(working.process.exitCode).toBeNull();
      working.process.stdin!.end('output of the work\n'.repeat(1_000));
      expect((await working.exited).code).toBe(0);
      expect((await live.client().get(name)).holders).toHaveLength(word === 'renew' ? 1 : 0);
    },
  );

  it('gets the grant or the rejection as JSON', async () => {
    expect(await json('acquire', 'pool', '--limit', '1')).toMatchObject({
      name: 'pool',
      lockToken: expect.any(String),
      fencingToken: expect.any(Number),
      mode: 'semaphore',
      limit: 1,
      ttlMs: 30_000,
    });
    const rejected = await call(['acquire', 'pool', '--limit', '1', '--json']);
    expect([rejected.code, rejected.stdout]).toEqual([75, '']);
    expect(JSON.parse(rejected.stderr)).toMatchObject({ error: { code: 'lock_held', exitCode: 75 } });
  });

  it('takes several permits of a semaphore', async () => {
    const pool = ['weighted', '--limit', '5'];
    expect(await json('acquire', ...pool, '--permits', '3')).toMatchObject({ limit: 5, permits: 3 });
    expect((await call(['get', 'weighted'])).stdout).toContain('\tsemaphore 3/5\t');
    expect((await call(['run', ...pool, '--permits', '3', '--wait', '0', '--', 'true'])).code).toBe(75);
    expect(await call(['acquire', 'weighted', '--permits', '2'])).toMatchObject({
      code: 64,
      stderr: 'holdfast: --permits needs --limit\n',
    });
    expect((await call(['run', ...pool, '--permits', '6', '--', 'true'])).code).toBe(64);
  });
});

describe('inspecting locks', () => {
  it('prints tab-separated cells for scripts, or JSON', async () => {
    await using one = await live.client({ owner: 'a' }).acquire('see/1');
    await using _ = await live.client({ owner: 'b' }).acquire('see/2', { mode: 'semaphore', limit: 3 });
    const { stdout } = await call(['get', 'see/1']);
    expect(stdout).toMatch(new RegExp(`^see/1\texclusive\ta\t${one.fencingToken}\t\\d+s\t0\t[\\d.ms]+\n$`));
    expect(await json('get', 'see/none')).toMatchObject({ name: 'see/none', held: false, holders: [] });
    const rows = (await call(['ls', 'see/'])).stdout.trimEnd().split('\n').sort();
    expect(rows.map((row) => row.split('\t').slice(0, 3))).toEqual([
      ['see/1', 'exclusive', 'a'],
      ['see/2', 'semaphore 1/3', 'b'],
    ]);
    expect(rows[0]).toMatch(/\t0\t[\d.ms]+$/);
    expect(await json('ls', 'see/', '--owner', 'b')).toMatchObject({ locks: [{ name: 'see/2' }] });
    // Contention must decide the order, because locks of similar age can swap ranks.
    expect((await call(['acquire', 'see/2', '--limit', '3', '--permits', '3'])).code).toBe(75);
    expect(await json('top', '--prefix', 'see/')).toMatchObject({
      locks: [
        { name: 'see/2', waited: 1, mode: 'semaphore' },
        { name: 'see/1', taken: 1, waited: 0, holders: [{ owner: 'a' }] },
      ],
    });
  });

  it('watch prints each change of a lock', async () => {
    const watching = new Started(live.server.url, ['watch', 'seen', '--json']);
    await watching.waitForOutput(/"held":false/);
    const lock = await live.client().acquire('seen');
    await watching.waitForOutput(/"held":true/);
    await lock.release();
    watching.signal('SIGINT');
    await watching.exited;
  });

  it('force-release by prefix and owner spares other holders, and claims granted meanwhile', async () => {
    const client = live.client();
    for (const owner of ['leaky', 'healthy']) await client.acquire('bulk/shared', { mode: 'shared', owner });
    for (const name of ['bulk/queued', 'not-bulk']) await client.acquire(name, { owner: 'leaky' });
    const next = live.client().acquire('bulk/queued', { owner: 'leaky', waitMs: 120_000 });
    const matching = ['force-release', '--prefix', 'bulk/', '--owner', 'leaky', '--reason', 'leak'];
    expect(await json(...matching)).toMatchObject({ matched: 2, released: 0, sample: { length: 2 } });
    expect(await json(...matching, '--yes')).toMatchObject({ matched: 2, released: 2 });
    const { fencingToken } = await next;
    expect((await client.get('bulk/queued')).holders).toMatchObject([{ fencingToken }]);
    expect((await client.get('bulk/shared')).holders).toMatchObject([{ owner: 'healthy' }]);
    expect((await client.get('not-bulk')).held).toBe(true);
  });

  it('ls and force-release find claims by the owner of their session, and spare other sessions', async () => {
    const http = new HttpClient(live.server.url);
    const open = async (owner: string): Promise<string> =>
      (await http.call('POST', '/v1/sessions', { body: { owner, ttlMs: 600_000 } })).body.sessionId;
    const [leaky, healthy] = await Promise.all([open('worker-7'), open('worker-8')]);
    // So many locks make the session wide.
    for (let i = 0; i < 30; i++) await http.acquire(`session/${i}`, { sessionId: leaky });
    await http.acquire('session/labelled', { sessionId: leaky, owner: 'job-1' });
    for (const sessionId of [leaky, healthy])
      await http.acquire('session/shared', { sessionId, mode: 'shared' });
    await http.acquire('session/healthy', { sessionId: healthy });
    const rows = (await call(['ls', 'session/', '--owner', 'worker-8'])).stdout;
    expect(
      rows
        .trimEnd()
        .split('\n')
        .map((row) => row.split('\t', 3).join(' '))
        .sort(),
    ).toEqual([
      'session/healthy exclusive worker-8',
      'session/shared shared worker-7',
      'session/shared shared worker-8',
    ]);
    expect(await json('force-release', '--owner', 'job-1')).toMatchObject({ matched: 1 });
    expect(await json('force-release', '--owner', 'worker-7', '--yes', '--reason', 'leak')).toMatchObject({
      matched: 32,
      released: 32,
    });
    expect((await call(['ls', 'session/'])).stdout).toMatch(/^(session\/\w+\t\w+\tworker-8\t.*\n){2}$/);
  });

  it('an admin finds the sessions of other principals, in its own namespace only', async () => {
    const folder = await temporaryFolder();
    onTestFinished(() => folder.remove());
    const keys: string[] = [];
    for (const words of ['app --namespace team', 'app', 'ops --namespace team --right admin'])
      keys.push((await holdfast(`keys create --principal ${words}`.split(' '), folder.path)).stdout.trim());
    const server = await startHoldfast({
      folder: folder.path,
      args: ['--keys', 'keys.yaml', '--workers', '1'],
      apiKey: keys[2],
    });
    onTestFinished(() => server.kill());
    for (const key of keys.slice(0, 2)) {
      const headers = { authorization: `Bearer ${key}`, 'content-type': 'application/json' };
      const post = async (path: string, body: object): Promise<any> =>
        (await fetch(server.url + path, { method: 'POST', headers, body: JSON.stringify(body) })).json();
      const { sessionId } = await post('/v1/sessions', { owner: 'worker-7', ttlMs: 600_000 });
      expect(await post('/v1/locks/machine', { sessionId })).toHaveProperty('fencingToken');
    }
    expect(
      await json('force-release', '--owner', 'worker-7', '--url', server.url, '--api-key', keys[2]),
    ).toMatchObject({
      matched: 1,
      sample: [{ name: 'machine', sessionOwner: 'worker-7' }],
    });
  });

  it('force-release says when nothing matched, and succeeds', async () => {
    expect(await call(['force-release', '--owner', 'typo', '--yes', '--reason', 'leak'])).toEqual({
      code: 0,
      stdout: '0 claims match.\n0 of 0 claims released.\nNothing matched: no claim has the owner "typo".\n',
      stderr: '',
    });
  });

  it.each(['--yes --reason r', '--prefix= --yes --reason r', '--owner o --yes', 'a --owner o --reason r'])(
    'force-release %s is a usage error',
    async (words) => expect(await call(['force-release', ...words.split(' ')])).toMatchObject({ code: 64 }),
  );

  it('force-release needs a reason, and releases the claims of others', async () => {
    await live.client().acquire('stuck');
    expect(await call(['force-release', 'stuck'])).toMatchObject({ code: 64 });
    expect(await json('force-release', 'stuck', '--reason', 'its holder is gone')).toEqual({ released: 1 });
    expect(await live.client().get('stuck')).toMatchObject({ held: false });
  });
});

describe('faults', () => {
  it.concurrent.each([
    [64, ['get'], {}, /missing required argument 'lock'/],
    [64, ['get', 'a', 'b'], {}, /too many arguments/],
    [64, ['get', 'a\u0007'], {}, /bad_request/],
    [64, ['verify', 'a'], {}, /no token/],
    [64, ['acquire', 'a'], { HOLDFAST_OWNER: 'sesame\n' }, /HOLDFAST_OWNER must have/],
    [64, ['top', '--sort', 'size\u001b[2J'], {}, /Allowed choices are waiters, held, rate/],
    [69, ['get', 'a'], { HOLDFAST_URL: `http://127.0.0.1:${unusedPort}` }, /ECONNREFUSED/],
    [78, ['get', 'a'], { HOLDFAST_URL: 'localhost' }, /HOLDFAST_URL is "localhost"; allowed: /],
    [78, ['get', 'a'], { HOLDFAST_URL: 'http://me:sesame@127.0.0.1:1' }, /contains a user name or password/],
    [78, ['shards', 'status', '--url', 'http://me:sesame#@127.0.0.1:1'], {}, /--url contains a user name/],
    [78, ['get', 'a'], { HOLDFAST_URL: 'hf_sesame' }, /HOLDFAST_URL is an API key/],
    [78, ['top'], { HOLDFAST_API_KEY: 'sesame\nmore' }, /HOLDFAST_API_KEY is not an API key: character 7/],
    [78, ['run', 'a', '--api-key', 'sesame…', '--', 'true'], {}, /--api-key is not an API key/],
    [78, ['get', 'a'], { HOLDFAST_CLUSTER_ID: 'sesame' }, /HOLDFAST_CLUSTER_ID must be the 16 hex digits/],
    [69, ['top', '--cluster-id', '0'.repeat(16)], {}, /wrong_cluster/],
    [69, ['shards', 'status'], { HOLDFAST_CLUSTER_ID: '0'.repeat(16) }, /not to cluster 0{16}/],
    [64, ['get', 'a', '--apikey=sesame'], {}, /unknown option '--apikey'/],
    [
      64,
      ['verify'],
      { HOLDFAST_LOCK: 'a', HOLDFAST_FENCING_TOKEN: 'sesame' },
      /HOLDFAST_FENCING_TOKEN must be/,
    ],
  ])('exit with %i for %j', async (code, args, settings, words) => {
    const ran = await call(args, settings);
    expect(ran).toMatchObject({ code, stdout: '' });
    expect(ran.stderr).toMatch(words);
    expect(ran.stderr).toMatch(/^holdfast: \P{Cc}*\n$/u);
    expect(ran.stderr).not.toContain('sesame');
  });

  it('keep their exit code when nobody reads the output', async () => {
    const verifying = new Started(live.server.url, ['verify', 'a', '--fencing-token', '1', '--json']);
    verifying.process.stdout!.destroy();
    expect(await verifying.exited).toMatchObject({ code: 1 });
  });

  it('do not include a line break after the API key', async () => {
    expect(await call(['get', 'a'], { HOLDFAST_API_KEY: 'hf_key\r\n' })).toMatchObject({ code: 0 });
  });
});

it('loads nothing of the service for a client command, nor for --version', async () => {
  const folder = await temporaryFolder();
  const coverage = (): string => {
    const files = readdirSync(folder.path).map((name) => readFileSync(join(folder.path, name), 'utf8'));
    return files.join('');
  };
  const settings = { NODE_V8_COVERAGE: folder.path };
  await call(['--version'], settings);
  await call(['get', 'light'], settings);
  expect(coverage()).toContain('src/cli/client/states.ts');
  expect(coverage()).not.toMatch(
    /node_modules\/(zod|yaml|lmdb|pino|etcd3)\/|src\/(platform\/config\/settings|main)\.ts/,
  );
  await call(['serve', '--help'], settings);
  expect(coverage()).toMatch(/src\/platform\/config\/settings\.ts/);
  await folder.remove();
});

describe('completion', () => {
  it('prints a script for each supported shell, and rejects others', async () => {
    expect((await call(['completion', 'zsh'])).stdout).toMatch(/^#compdef holdfast\n/);
    expect((await call(['completion', 'fish'])).stdout).toContain('complete -c holdfast');
    expect(await call(['completion', 'tcsh'])).toMatchObject({ code: 64 });
  });
});
