/** The middleware in front of real servers: a holder that lost its lock writes late. */
// Express 5 and fastify handle rejected promises from handlers.
// oxlint-disable oxc/no-async-endpoint-handlers
import { once } from 'node:events';
import { createServer, request as send, type IncomingMessage, type Server } from 'node:http';
import type { AddressInfo } from 'node:net';
import express from 'express';
import fastify, { type FastifyRequest } from 'fastify';
import { afterEach, describe, expect, test, vi } from 'vitest';
import { fenceRequests, MemoryTokens, type FenceOptions } from '../../../src/client/fence/index.ts';
import { raceDeposits, STALE } from './deposits.ts';

/** The protected resource. A write takes effect when `mayWrite` allows it. */
class Account {
  owner = 'nobody';
  /** Writers whose write has begun. */
  readonly begun: string[] = [];
  mayWrite: (writer: string) => Promise<void> = () => Promise.resolve();

  async write(writer: string): Promise<void> {
    this.begun.push(writer);
    await this.mayWrite(writer);
    this.owner = writer;
  }
}

type Options = Partial<Omit<FenceOptions<never>, 'resource'>> | undefined;
type Start = (account: Account, options: Options) => Promise<Server>;
const writerOf = (url = ''): string => url.split('/').at(-1)!;
const open: Server[] = [];

async function listening(server: Server): Promise<Server> {
  open.push(server);
  if (!server.listening) await once(server.listen(0, '127.0.0.1'), 'listening');
  return server;
}

afterEach(() => {
  for (const server of open.splice(0)) {
    server.closeAllConnections();
    server.close();
  }
});

const startNode: Start = (account, options) => {
  const resource = (request: IncomingMessage): string => request.url!.split('/')[1];
  const fence = options && fenceRequests({ resource, store: new MemoryTokens(), ...options });
  const server = createServer((request, response) => {
    const handle = (): void => {
      void account.write(writerOf(request.url)).then(() => response.end('written'));
    };
    if (fence) fence(request, response, handle);
    else handle();
  });
  return listening(server);
};

const startExpress: Start = (account, options) => {
  const app = express();
  const resource = (request: express.Request): string => String(request.params['account']);
  const fences = options ? [fenceRequests({ resource, store: new MemoryTokens(), ...options })] : [];
  app.all('/:account/:writer', ...fences, async (request, response) => {
    await account.write(String(request.params['writer']));
    response.send('written');
  });
  return listening(createServer(app));
};

const startFastify: Start = async (account, options) => {
  const app = fastify({ forceCloseConnections: true });
  const resource = (request: FastifyRequest): string => (request.params as { account: string }).account;
  if (options) app.addHook('preHandler', fenceRequests({ resource, store: new MemoryTokens(), ...options }));
  app.all('/:account/:writer', async (request) => {
    await account.write(writerOf(request.url));
    return 'written';
  });
  await app.listen({ port: 0, host: '127.0.0.1' });
  return listening(app.server);
};

interface Reply {
  readonly status: number;
  readonly body: string;
}

function put(server: Server, path: string, token?: string, method = 'PUT'): Promise<Reply> {
  const url = `http://127.0.0.1:${(server.address() as AddressInfo).port}${path}`;
  const headers = token === undefined ? {} : { 'Holdfast-Fencing-Token': token };
  return fetch(url, { method, headers }).then(async (response) => ({
    status: response.status,
    body: await response.text(),
  }));
}

describe.each([
  ['node:http', startNode],
  ['express', startExpress],
  ['fastify', startFastify],
])('%s', (_, start) => {
  test('without the fence a late writer corrupts the data', async () => {
    const account = new Account();
    const server = await start(account, undefined);
    await put(server, '/account-1/new', '2');
    await put(server, '/account-1/late', '1');
    expect(account.owner).toBe('late');
  });

  test('with the fence the late writer is rejected, with the reason', async () => {
    const account = new Account();
    const server = await start(account, {});
    expect(await put(server, '/account-1/new', '2')).toEqual({ status: 200, body: 'written' });
    const late = await put(server, '/account-1/late', '1');
    expect(late.status).toBe(412);
    expect(JSON.parse(late.body)).toMatchObject({
      type: 'urn:holdfast:error:stale_fencing_token',
      fencingToken: 1,
      highestToken: 2,
    });
    expect(account.owner).toBe('new');
    expect((await put(server, '/account-1/same-holder', '2')).status).toBe(200);
    expect((await put(server, '/account-2/other', '1')).status).toBe(200);
  });

  test('a writer that was admitted before it lost its lock writes first, not last', async () => {
    const account = new Account();
    const late = Promise.withResolvers<void>();
    const begun = Promise.withResolvers<void>();
    account.mayWrite = (writer) => {
      begun.resolve();
      return writer === 'late' ? late.promise : Promise.resolve();
    };
    const store = new MemoryTokens();
    const raised = Promise.withResolvers<void>();
    const raise = (resource: string, token: number): number => {
      if (token === 2) raised.resolve();
      return store.raise(resource, token);
    };
    const server = await start(account, { store: { raise } });
    const first = put(server, '/account-1/late', '1');
    await begun.promise;
    const second = put(server, '/account-1/new', '2');
    await raised.promise;
    await put(server, '/account-2/another', '1');
    expect(account.begun).toEqual(['late', 'another']);
    late.resolve();
    expect((await Promise.all([first, second])).map(({ status }) => status)).toEqual([200, 200]);
    expect(account.owner).toBe('new');
  });
});

test.each([
  ['no token', undefined, 428],
  ['a word', 'one', 400],
  ['zero', '0', 400],
  ['a negative number', '-1', 400],
  ['a fraction', '1.5', 400],
  ['two tokens', '1, 2', 400],
  ['more than 2^53 − 1', '9007199254740992', 400],
])('%s is rejected', async (_, token, status) => {
  const account = new Account();
  const server = await startNode(account, {});
  expect((await put(server, '/account-1/writer', token)).status).toBe(status);
  expect(account.begun).toEqual([]);
});

test('a write between the next holder’s read and write is rejected', async () => {
  let balance = 100;
  const app = express();
  const resource = (request: express.Request): string => `account-${String(request.params['id'])}`;
  app.use('/accounts/:id', fenceRequests({ resource, store: new MemoryTokens() }));
  app.get('/accounts/:id', (_, response) => void response.json({ balance }));
  app.put('/accounts/:id', express.json(), (request, response) => {
    ({ balance } = request.body as { balance: number });
    response.json({ balance });
  });
  const { port } = (await listening(createServer(app))).address() as AddressInfo;
  const url = `http://127.0.0.1:${port}/accounts/7`;
  const late = await raceDeposits(async (token, change) => {
    const headers = { 'Holdfast-Fencing-Token': String(token), 'Content-Type': 'application/json' };
    const account = (await (await fetch(url, { headers })).json()) as { balance: number };
    const body = JSON.stringify({ balance: await change(account.balance) });
    return (await fetch(url, { method: 'PUT', headers, body })).json();
  });
  expect(late).toMatchObject({ status: 412, ...STALE });
  expect(balance).toBe(125);
});

test('the store is required', () => {
  // @ts-expect-error -- JavaScript callers can leave it out.
  expect(() => fenceRequests({ resource: () => 'account-7' })).toThrow('needs a `store`');
});

test('reads need no token', async () => {
  const server = await startNode(new Account(), {});
  expect((await put(server, '/account-1/reader', undefined, 'GET')).status).toBe(200);
});

test('a supplied store survives a restart, and no write is admitted while it fails', async () => {
  const account = new Account();
  const kept = new MemoryTokens();
  let isDown = false;
  const raise = async (resource: string, token: number): Promise<number> => {
    if (isDown) throw new Error('the store is down');
    return kept.raise(resource, token);
  };
  await put(await startNode(account, { store: { raise } }), '/account-1/new', '2');
  const restarted = await startNode(account, { store: { raise } });
  expect((await put(restarted, '/account-1/late', '1')).status).toBe(412);
  isDown = true;
  const warned = once(process, 'warning');
  expect((await put(restarted, '/account-1/newest', '3')).status).toBe(503);
  expect(await warned).toMatchObject([{ message: 'the store is down' }]);
  expect(account.owner).toBe('new');
});

test('a handler that outlives its client is waited for, but not forever', async () => {
  const account = new Account();
  const begun = Promise.withResolvers<void>();
  account.mayWrite = (writer) => {
    begun.resolve();
    return writer === 'stuck' ? new Promise(() => {}) : Promise.resolve();
  };
  const server = await startNode(account, { graceMs: 50 });
  const { port } = server.address() as AddressInfo;
  const headers = { 'Holdfast-Fencing-Token': '1' };
  const gone = send({ port, host: '127.0.0.1', path: '/account-1/stuck', method: 'PUT', headers });
  gone.on('error', () => {}).end();
  await begun.promise;
  gone.destroy();
  expect((await put(server, '/account-1/new', '2')).status).toBe(200);
});

describe('tokens in memory', () => {
  test('are bounded: new resources are rejected, however old the others are', ({ onTestFinished }) => {
    vi.useFakeTimers({ toFake: ['performance'] });
    onTestFinished(() => void vi.useRealTimers());
    const tokens = new MemoryTokens({ resourcesMax: 2 });
    tokens.raise('a', 5);
    tokens.raise('b', 5);
    vi.advanceTimersByTime(86_400_000);
    expect(() => tokens.raise('c', 1)).toThrow('the store is full');
    expect(tokens.raise('a', 4)).toBe(5);
  });

  test('evict the resource with the oldest write when they are full', () => {
    const tokens = new MemoryTokens({ resourcesMax: 2, keptMs: 0 });
    tokens.raise('a', 5);
    tokens.raise('b', 5);
    tokens.raise('a', 6);
    tokens.raise('c', 1);
    expect(tokens.raise('a', 1)).toBe(6);
    expect(tokens.raise('b', 1)).toBe(1);
  });

  test('reject invalid tokens', () => {
    expect(() => new MemoryTokens().raise('a', Number.NaN)).toThrow(RangeError);
  });
});
