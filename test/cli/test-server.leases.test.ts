/** `holdfast test-server`, driven as the fixtures of Python, Go and Java drive it. */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdtemp, readdir } from 'node:fs/promises';
import { connect } from 'node:net';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from 'vitest';
import { WebSocket } from 'ws';
import { PING } from '../../src/platform/op.ts';
import { until } from '../../harness/patience.ts';
import { pause, ROOT } from '../../harness/servers/holdfast.ts';
import { Holdfast, type HoldfastOptions } from '../../src/client/index.ts';
import { VERSION } from '../../src/platform/version.ts';
import { useFolder } from '../folder.ts';

const PROGRAM = join(ROOT, 'dist/cli/main.js');
/** Longer than any test, so that only an event can tell a holder of its loss. */
const LONG = { ttlMs: 3_600_000 };
const folder = useFolder();

async function start(command = [PROGRAM, 'test-server'], settings: NodeJS.ProcessEnv = {}) {
  const temporary = await mkdtemp(join(folder, 'temporary-'));
  const env = { ...process.env, ...settings, TMPDIR: temporary };
  const child = spawn(command[0], command.slice(1), {
    env,
    detached: true,
    stdio: ['pipe', 'pipe', 'inherit'],
  });
  const lines = createInterface(child.stdout)[Symbol.asyncIterator]();
  const read = async () => JSON.parse((await lines.next()).value!);
  const ready = await read();
  const send = (message: object | string) => {
    child.stdin.write(`${typeof message === 'string' ? message : JSON.stringify(message)}\n`);
    return read();
  };
  return { child, ready, send, files: () => readdir(temporary) };
}

const lossOf = (held: { signal: AbortSignal }): Promise<string> =>
  until(() => {
    expect(held.signal.aborted).toBe(true);
    return held.signal.reason.reason;
  });

describe('a running test server', () => {
  let server: Awaited<ReturnType<typeof start>>;
  beforeAll(async () => {
    const foreign = { HOLDFAST_SHARDS: 'missing.yaml', HOLDFAST_PORT: '1', HOLDFAST_DIRECT_ROUTING: 'on' };
    server = await start(undefined, foreign);
  });
  afterAll(async () => {
    server.child.stdin.end();
    await once(server.child, 'exit');
  });

  async function open() {
    const { service, url, apiKey } = await server.send({ command: 'open' });
    const tell = (command: string, more = {}) => server.send({ command, service, ...more });
    const client = (options: Partial<HoldfastOptions> = {}) => {
      // Direct routing needs several URLs.
      const urls = options.routing ? [url, url.replace('127.0.0.1', 'localhost')] : url;
      const made = new Holdfast({ url: urls, apiKey, ...LONG, ...options });
      onTestFinished(() => made.close({ release: false }));
      return made;
    };
    const get = (path: string) => fetch(url + path, { headers: { authorization: `Bearer ${apiKey}` } });
    const expire = async (name: string) => expect(await tell('expire', { name })).toEqual({});
    return { service, url, apiKey, tell, client, get, expire };
  }

  test('prints its address, which serves nobody without a key', async () => {
    expect(server.ready).toEqual({
      version: VERSION,
      url: expect.stringMatching(/^http:\/\/127\.0\.0\.1:\d+$/),
    });
    expect((await fetch(`${server.ready.url}/v1/locks`)).status).toBe(401);
  });

  test('services share no lock or firing, and fencing tokens rise from one to the next', async () => {
    const earlier = (await open()).client();
    // Names that were used long ago must not lead to lower tokens.
    await earlier.acquireAll(Array.from({ length: 5_000 }, (_, i) => `other-${i}`));
    let last = 0;
    for (let i = 0; i < 20; i++) {
      const client = (await open()).client();
      expect(await client.once('job', 'today', {}, () => {})).toMatchObject({ ran: true });
      const { fencingToken } = await client.acquire('a');
      expect(fencingToken).toBeGreaterThan(last);
      last = fencingToken;
    }
  });

  describe('expire', () => {
    test.each(['order/42', ' a+b %2F "\u2028é'])('frees %j, and tells its holder', async (name) => {
      const { client, expire } = await open();
      const bystander = await (await open()).client().acquire(name);
      const lock = await client().acquire(name);
      await expire(name);
      expect(await client().get(name)).toMatchObject({ held: false });
      expect(await lossOf(lock)).toBe('expired');
      await bystander.renew();
    });

    test.each([{ mode: 'shared' }, { mode: 'semaphore', limit: 6, permits: 2 }] as const)(
      'ends all claims of mode $mode, but not those of their successors',
      async (options) => {
        const { client, expire } = await open();
        const one = client();
        const holders = await Promise.all([1, 2, 3].map(() => one.acquire('pool', options)));
        const waiting = one.acquire('pool', { ...(options.limit && options), waitMs: 300_000 });
        await until(async () => expect(await one.get('pool')).toMatchObject({ queueLength: 1 }));
        await expire('pool');
        const { fencingToken } = await waiting;
        expect((await one.get('pool')).holders).toMatchObject([{ fencingToken }]);
        expect(await Promise.all(holders.map(lossOf))).toEqual(['expired', 'expired', 'expired']);
      },
    );

    test('ends the session of a bound lock, with all its locks, and serves their waiters', async () => {
      const { client, expire } = await open();
      const [one, other] = [client(), client()];
      const session = await one.session(LONG);
      const names = Array.from({ length: 40 }, (_, i) => `machine-${i}`);
      const locks = await Promise.all(
        [...names, names[0]].map((name) => session.acquire(name, { mode: 'shared' })),
      );
      const waiting = other.acquire(names[39], { waitMs: 300_000 });
      await until(async () => expect(await one.get(names[39])).toMatchObject({ queueLength: 1 }));
      await expire(names[0]);
      await (await waiting).release();
      await other.acquireAll(names);
      for (const held of [session, ...locks]) expect(await lossOf(held)).toBe('session_ended');
    });

    test('records a running firing as lost, so that it runs again', async () => {
      const { client, expire, get } = await open();
      const attempt = client().once('report', 'today', {}, async (lock) => {
        await expire('report');
        const job = await (await get('/v1/jobs/report')).json();
        expect(job).toMatchObject({ firings: [{ key: 'today', outcome: 'lost' }] });
        await lossOf(lock);
      });
      await expect(attempt).rejects.toMatchObject({ code: 'lock_lost' });
      expect(await client().once('report', 'today', {}, () => {})).toMatchObject({ ran: true });
    });

    test('starts the lock delay, like any expiry', async () => {
      const { client, expire } = await open();
      await client().acquire('a', { lockDelayMs: 300_000 });
      await expire('a');
      expect(await client().tryAcquire('a')).toBeNull();
    });

    test('waits for a holder', async () => {
      const { client, expire } = await open();
      const one = client();
      await one.get('a');
      const expiring = expire('a');
      await pause(50);
      const lock = await one.acquire('a');
      await expiring;
      expect(await lossOf(lock)).toBe('expired');
    });

    test('says that nobody holds the lock, or that its name is invalid', async () => {
      const { tell } = await open();
      expect(await tell('expire', { name: 'a' })).toEqual({
        error: 'cannot expire "a": nobody holds that lock',
      });
      for (const name of ['', 'a\n', 'a'.repeat(513)])
        expect((await tell('expire', { name })).error).toMatch(/^invalid lock name: .+/);
    });
  });

  test.each([{}, { routing: 'direct' }] as const)(
    'an outage cuts the open and new connections of one service: %j',
    async (options) => {
      const { client, tell, get, expire } = await open();
      const bystander = (await open()).client();
      const [connected, patient] = [client({ ...options, timeoutMs: 1_000 }), client(options)];
      await until(() => connected.get('a'));
      const [kept, expired] = [await patient.acquire('kept'), await patient.acquire('expired')];
      await tell('startOutage');
      await expect(get('/healthz')).rejects.toThrow();
      await expect(connected.get('a')).rejects.toMatchObject({ code: 'unavailable' });
      await bystander.acquire('kept');
      await expire('expired');
      await tell('endOutage');
      await kept.renew();
      await lossOf(expired);
    },
  );

  test('a WebSocket that begins during an outage opens at its end', async () => {
    const { tell, get, url, apiKey } = await open();
    await tell('startOutage');
    const socket = new WebSocket(`${url}/v1/ws`, { headers: { authorization: `Bearer ${apiKey}` } });
    const opened = once(socket, 'open');
    await pause(200);
    await expect(get('/healthz')).rejects.toThrow();
    expect(socket.readyState).toBe(WebSocket.CONNECTING);
    await tell('endOutage');
    await opened;
    socket.terminate();
  });

  test('a reset empties the service and ends its outage, and a client goes on with its URL and key', async () => {
    const { client, tell, expire } = await open();
    const app = client();
    for (let round = 0; round < 4; round++) {
      expect(await app.once('job', 'today', {}, () => {})).toMatchObject({ ran: true });
      await app.acquire('delayed', { lockDelayMs: 300_000 });
      await expire('delayed');
      await (await app.session(LONG)).acquire('bound');
      const lock = await app.acquire('plain');
      if (round % 2 === 1) await tell('startOutage');
      await tell('reset');
      await lossOf(lock);
    }
  });

  test('no release is early, so none stays open when its service closes', async () => {
    const { url, apiKey } = await open();
    const ping = async (protocol: string, request: string | Uint8Array): Promise<Buffer> => {
      const socket = new WebSocket(`${url}/v1/ws`, protocol, {
        headers: { authorization: `Bearer ${apiKey}` },
      });
      onTestFinished(() => socket.terminate());
      await once(socket, 'open');
      socket.send(request);
      return (await once(socket, 'message'))[0];
    };
    const json = await ping('holdfast.v1.2.json', '{"id":1,"op":"ping"}');
    expect(JSON.parse(String(json))).toMatchObject({ status: 200, earlyRelease: false });
    // The response ends with the u64 of the offers.
    const binary = await ping('holdfast.v1.2.bin', Uint8Array.of(8, 0, PING, 0, 1, 0, 0, 0));
    expect([binary.includes('embedded'), binary.readBigUInt64LE(binary.length - 8)]).toEqual([true, 0n]);
  });

  test('count returns the holders and waiters of its own service', async () => {
    const [{ client, tell }, other] = [await open(), await open()];
    const one = client();
    await Promise.all([1, 2].map(() => one.acquire('a', { mode: 'shared' })));
    one.acquire('a', { waitMs: 300_000 }).catch(() => undefined);
    await until(async () => expect(await tell('count', { name: 'a' })).toEqual({ holders: 2, waiters: 1 }));
    expect(await other.tell('count', { name: 'a' })).toEqual({ holders: 0, waiters: 0 });
  });

  test('a reset ends the requests that wait for an old claim', async () => {
    const { client, tell, url, apiKey } = await open();
    await client().acquire('a');
    const socket = connect(Number(new URL(url).port), '127.0.0.1').on('error', () => {});
    const body = '{"waitMs":300000}';
    const headers = `host: localhost\r\nauthorization: Bearer ${apiKey}\r\ncontent-type: application/json`;
    socket
      .resume()
      .write(`POST /v1/locks/a HTTP/1.1\r\n${headers}\r\ncontent-length: ${body.length}\r\n\r\n${body}`);
    await until(async () => expect(await tell('count', { name: 'a' })).toEqual({ holders: 1, waiters: 1 }));
    await tell('reset');
    expect(await tell('count', { name: 'a' })).toEqual({ holders: 0, waiters: 0 });
    await until(() => expect(socket.closed).toBe(true));
  });

  test('a closed service takes no connection and no command', async () => {
    const { service, tell, get } = await open();
    await tell('close');
    await expect(get('/healthz')).rejects.toThrow();
    expect(await tell('reset')).toEqual({ error: `service ${service} is not open; its test may have ended` });
  });

  test.each([
    ['open', /JSON/],
    ['null', /expected object/],
    ['{"command":"stop"}', /command: .*'open'/],
    ['{"command":"expire","service":1}', /name: .*string/],
    ['{"command":"open","ttl":1}', /"ttl"/],
  ])('rejects %s, and goes on', async (line, cause) => {
    const { error } = await server.send(line);
    expect(error).toMatch(/^invalid command: /);
    expect(error).toMatch(cause);
    expect(await server.send({ id: 7, command: 'open' })).toMatchObject({
      id: 7,
      service: expect.any(Number),
    });
  });
});

describe('the test server ends, and leaves no folder,', () => {
  async function expectGone({ ready, files }: Awaited<ReturnType<typeof start>>): Promise<void> {
    await until(() => expect(fetch(`${ready.url}/healthz`)).rejects.toThrow());
    await until(async () => expect(await files()).toEqual([]));
  }

  test('when its input closes, but not at the Ctrl-C of its parent', async () => {
    const { child, send, files } = await start();
    child.kill('SIGINT');
    expect(await send({ command: 'open' })).toMatchObject({ service: 1 });
    expect(await files()).toHaveLength(1);
    child.stdin.end();
    expect(await once(child, 'exit')).toEqual([0, null]);
    expect(await files()).toEqual([]);
  });

  test('when its parent is killed, although another process keeps its input open', async () => {
    const server = await start(['sh', '-c', 'sleep 600 | "$0" test-server', PROGRAM]);
    onTestFinished(() => void process.kill(-server.child.pid!, 'SIGKILL'));
    server.child.kill('SIGKILL');
    await expectGone(server);
  });

  test('when its whole process group is killed', async () => {
    const server = await start();
    expect(await server.files()).toHaveLength(1);
    process.kill(-server.child.pid!, 'SIGKILL');
    await expectGone(server);
  });
});
