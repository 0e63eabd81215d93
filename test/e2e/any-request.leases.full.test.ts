/** No request crashes the process or gets an unbounded response, and the OpenAPI document is accurate. */
import { request } from 'node:http';
import * as fc from 'fast-check';
import { afterAll, afterEach, beforeAll, describe, expect, test } from 'vitest';
import { LIMITS } from '../../src/platform/limits.ts';
import { type HoldfastServer, startHoldfast } from '../../harness/servers/holdfast.ts';
import { type Operation, OPERATIONS, violation } from './api-document.ts';
import { type Call, callsOf, encode, type Encoded } from './arbitrary-calls.ts';
import { HttpClient } from './http.ts';
import { BinarySocket, JsonSocket } from '../../harness/sockets.ts';
import { useFolder } from '../folder.ts';
import { TEST_SEED } from '../../harness/seed.ts';
import { until } from '../../harness/patience.ts';

const SEED = Number(process.env['HOLDFAST_FUZZ_SEED'] ?? TEST_SEED);
const RUNS = Number(process.env['HOLDFAST_FUZZ_RUNS'] ?? 60);

const folder = useFolder();
let server: HoldfastServer;
let client: HttpClient;

beforeAll(async () => {
  const args = ['--audit', 'audit', '--allow-host', 'locks.example', '--request-timeout-ms', '60000'];
  server = await startHoldfast({ folder, args, nodeArgs: ['--max-old-space-size=256'] });
  client = new HttpClient(server.url);
});

afterEach(() => {
  expect(server.output).not.toMatch(/unexpected error|FATAL/);
  expect(server.isRunning).toBe(true);
});

afterAll(() => server?.kill());

interface Reply {
  readonly status: number;
  readonly type: string;
  readonly body: any;
}

/** Not `fetch`, which would normalize the path and replace the Host header. */
function send(method: string, { target, headers, text }: Encoded): Promise<Reply> {
  const length = { 'content-length': Buffer.byteLength(text ?? '') };
  const options = {
    host: '127.0.0.1',
    port: server.port,
    method,
    path: target,
    headers: { ...length, ...headers },
  };
  return new Promise((resolve, reject) => {
    const sent = request(options, (response) => {
      const type = response.headers['content-type']?.split(';')[0] ?? '';
      response.toArray().then((chunks) => {
        const content = Buffer.concat(chunks).toString();
        resolve({
          status: response.statusCode!,
          type,
          body: type.endsWith('json') ? JSON.parse(content) : content,
        });
      }, reject);
    });
    sent.on('error', reject).end(text);
  });
}

function isAllowedByDocument(operation: Operation, { parameters, body }: Call): boolean {
  const fits = operation.parameters.every(
    ({ name, schema }) => !(name in parameters) || violation(schema, parameters[name]) === '',
  );
  if (body === undefined) return fits && operation.body === undefined;
  return fits && violation(operation.body!, body) === '';
}

/** The rules that the OpenAPI document cannot express, as its description of GET /openapi.json says. */
function breaksUnwrittenRule({ route }: Operation, { parameters, body }: Call): boolean {
  const has = (name: string): boolean => name in parameters;
  const { lockToken, atomic, ops, shards, waitId, owner, reason } = (body ?? {}) as Record<string, any>;
  const hasDuplicates = (list: { name: string }[]): boolean =>
    new Set(list.map(({ name }) => name)).size < list.length;
  if (route === 'GET /v1/ws' || (/^GET \/v1\/(locks|jobs)$/.test(route) && has('cursor'))) return true;
  if (route === 'DELETE /v1/locks/{name}') {
    const isForced = has('force') || has('reason') || has('fencingToken');
    return isForced ? !(has('force') && has('reason')) || has('outcome') : !has('Holdfast-Lock-Token');
  }
  if (route.endsWith('/cancel-wait')) return (waitId ?? owner) === undefined || reason.trim() === '';
  if ([body ?? {}, ...(ops ?? [])].some(({ permits, limit }) => permits > limit)) return true;
  if (shards !== undefined)
    return hasDuplicates(shards) || shards.every(({ weight }: { weight?: number }) => weight === 0);
  return (has('Idempotency-Key') && lockToken !== undefined) || (atomic === true && hasDuplicates(ops));
}

describe('a lock with many holders', () => {
  const HOLDERS = 600;
  const gets = Array.from({ length: LIMITS.batchOpsMax - 2 }, () => ({ op: 'get', name: 'large' }));

  beforeAll(async () => {
    const acquire = { op: 'acquire', mode: 'shared', ttlMs: 900_000, metadata: { note: 'm'.repeat(1_000) } };
    for (const name of ['large', ...Array.from({ length: 14 }, (_, i) => `large/${i}`)]) {
      const { body } = await client.batch(Array.from({ length: HOLDERS }, () => ({ ...acquire, name })));
      expect(body.results.at(-1).status).toBe(201);
    }
  });

  test('a batch returns the states that fit, rejects the others, and carries out its other ops', async () => {
    const { status, body } = await client.batch([
      ...gets,
      { op: 'acquire', name: 'small' },
      { op: 'get', name: 'small' },
    ]);
    const results = body.results as Record<string, any>[];
    const states = results.slice(0, -2).filter((result) => result.status === 200);
    expect(status).toBe(200);
    expect(states).toHaveLength(
      Math.floor(LIMITS.requestLargeStatesBytesMax / JSON.stringify(states[0]).length),
    );
    expect(states.every(({ holders }) => holders.length === HOLDERS)).toBe(true);
    expect(new Set(results.slice(states.length, -2).map(({ code }) => code))).toEqual(new Set(['too_large']));
    expect(results.slice(-2)).toMatchObject([{ status: 201 }, { status: 200, held: true }]);
    expect((await client.get('large')).body.holders).toHaveLength(HOLDERS);
  });

  test('many such batches at once fit into the heap, and release their budget', async () => {
    const replies = await Promise.all(Array.from({ length: 12 }, () => client.batch(gets.slice(0, 50))));
    expect(replies.map(({ status }) => status)).toEqual(replies.map(() => 200));
    await until(async () => (await client.batch(gets.slice(0, 10))).body.results.at(-1).status === 200);
  });

  test('a frame gets a response to each read, but only a limited number of states', async () => {
    const [json, binary] = [await JsonSocket.open(server.wsUrl), await BinarySocket.open(server.wsUrl)];
    const results = [
      await json.askAll(gets),
      await binary.askAll(gets.map(({ name }) => ({ op: 'get', name }))),
    ];
    for (const statuses of results.map((all) => all.map(({ status }) => status))) {
      expect(new Set(statuses)).toEqual(new Set([200, 503]));
      expect(statuses.filter((status) => status === 200).length).toBeLessThan(20);
    }
    json.close();
    binary.close();
  });

  test('a listing ends its page early, and its pages have every lock', async () => {
    const names: string[] = [];
    for (let cursor = ''; ;) {
      const { body } = await client.call('GET', `/v1/locks?prefix=large${cursor}`);
      expect(JSON.stringify(body.locks).length).toBeLessThan(LIMITS.requestLargeStatesBytesMax);
      names.push(...body.locks.map(({ name }: { name: string }) => name));
      if (body.nextCursor === undefined) break;
      cursor = `&cursor=${body.nextCursor}`;
    }
    expect([names.length, new Set(names).size]).toEqual([15, 15]);
    for (const name of names)
      await client.call('DELETE', `/v1/locks/${encodeURIComponent(name)}?force=true&reason=done`);
  });
});

test('a frame of junk gets one error, not one per element', async () => {
  const socket = await JsonSocket.open(server.wsUrl);
  socket.socket.send(JSON.stringify(Array.from({ length: 500_000 }, () => 0)));
  const frame = await new Promise((resolve) => socket.socket.once('message', resolve));
  expect(JSON.parse(String(frame))).toMatchObject({ id: null, code: 'too_large' });
  socket.close();
});

test('the deepest metadata that fits its size limit is accepted', async () => {
  const levels = (LIMITS.metadataBytesMax - '{"":}'.length) >> 1;
  const metadata = JSON.parse(`{"":${'['.repeat(levels)}${']'.repeat(levels)}}`);
  expect((await client.batch([{ op: 'acquire', name: 'deep', metadata }])).body.results[0].status).toBe(201);
});

test('a foreign Host is rejected, and one of allow-host is not', async () => {
  const statusFor = async (host: string) =>
    (await send('GET', { target: '/v1/locks', headers: { host }, text: undefined })).status;
  expect([await statusFor('other.example'), await statusFor('locks.example')]).toEqual([403, 200]);
});

describe.each(OPERATIONS)('$route', (operation) => {
  const { method, body } = operation;

  async function expectDocumented(call: Call): Promise<Reply> {
    const reply = await send(method, encode(operation, call));
    expect(reply.status).toBeLessThan(500);
    const schema = operation.response(reply.status, reply.type);
    expect(schema, `status ${reply.status} ${reply.type}`).toBeDefined();
    expect(violation(schema!, reply.body)).toBe('');
    return reply;
  }

  const numRuns = operation.parameters.length <= 1 && body === undefined ? RUNS / 10 : RUNS;

  const isAllowed = (call: Call): boolean =>
    isAllowedByDocument(operation, call) && !breaksUnwrittenRule(operation, call);

  test('accepts what the document allows', async () => {
    const calls = callsOf(operation, false);
    const property = fc.property(calls, async (call) => {
      const reply = await expectDocumented(call);
      if (isAllowed(call)) expect(reply.status, reply.body.detail).not.toBe(400);
    });
    // Some routes allow so few of the random calls that a seed may draw none.
    const sampling = { seed: SEED, numRuns: operation.path === '/v1/ws' ? 0 : Math.ceil(numRuns / 3) };
    const examples = await fc.sample(fc.tuple(calls.filter(isAllowed)), sampling);
    await fc.assert(property, { seed: SEED, numRuns: numRuns + examples.length, examples });
  });

  test('responds to junk as the document says', async () => {
    const property = fc.property(
      callsOf(operation, true),
      async (call) => void (await expectDocumented(call)),
    );
    await fc.assert(property, { seed: SEED, numRuns });
  });

  // A server without keys rejects the changes of keys before it reads their bodies.
  if (body === undefined || operation.path.startsWith('/v1/keys')) return;

  test('limits the size and nesting of its body, and the size of its error', async () => {
    const parameters = { name: 'a', 'Holdfast-Lock-Token': 't'.repeat(22) };
    const post = (text: string) =>
      send(method, { ...encode(operation, { parameters, body: undefined }), text });
    for (const field of Object.keys(body.properties)) {
      const { detail } = (await post(`{"${field}":${'{"a":'.repeat(9_000)}1${'}'.repeat(9_000)}}`)).body;
      expect(detail).toContain(`nested at most ${LIMITS.bodyDepthMax} levels`);
    }
    expect((await post(`{"a":"${'x'.repeat(LIMITS.batchBytesMax)}"}`)).status).toBe(413);
    const unknown = Object.fromEntries(Array.from({ length: 5_000 }, (_, i) => [`f${i}`, 0]));
    expect((await post(JSON.stringify(unknown))).body.errors).toHaveLength(LIMITS.problemsMax);
  });
});
