/** The same requests get the same responses over HTTP, the JSON socket and the binary socket. */
import { expect, onTestFinished, test } from 'vitest';
import type { ErrorCode } from '../../src/platform/errors.ts';
import { SOCKET_OPS } from '../../src/protocol/json/fields.ts';
import { TOKEN } from './rig/calls.ts';
import { type ApiRequest, type Fields, type Protocol, send } from './rig/protocols.ts';
import { startRig } from './rig/rig.ts';
import { rejecting } from './rig/fate.ts';

const lockToken = TOKEN;
const ADOPTER = '11112233-4455-4677-8899-aabbccddeeff';
const OTHER = 'another-token-of-22-ch';
const sessionId = 'a-session-id-of-22-chars';
const metadata = { job: 'ü' };
const semaphore = { name: 'pool', mode: 'semaphore', limit: 5 } as const;

/** A function gets the previous response. `failWith` is what the worker responds with. */
type Step = [expected: number, request: ApiRequest | ((last: Fields) => ApiRequest), failWith?: ErrorCode];

/** Generated session ids land in random slots and change their counters, so those steps come last. */
const STEPS: readonly Step[] = [
  [200, { op: 'get', name: 'a' }],
  [201, { op: 'acquire', name: 'a', lockToken, owner: 'me', metadata, ttlMs: 600_000 }],
  [200, { op: 'acquire', name: 'a', lockToken }],
  [422, { op: 'acquire', name: 'a', lockToken, mode: 'shared' }],
  [409, { op: 'acquire', name: 'a', lockToken: OTHER }],
  [409, { op: 'acquire', name: 'a', lockToken: OTHER, waitMs: 1 }],
  [409, { op: 'acquire', ...semaphore, name: 'a' }],
  [200, { op: 'renew', name: 'a', lockToken, ttlMs: 500_000 }],
  [410, { op: 'renew', name: 'a', lockToken: OTHER }],
  [200, { op: 'verify', name: 'a', lockToken }],
  [200, (last) => ({ op: 'verify', name: 'a', fencingToken: last['fencingToken'] as number })],
  [200, { op: 'verify', name: 'a', lockToken: OTHER }],
  [200, { op: 'downgrade', name: 'a', lockToken }],
  [201, { op: 'acquire', name: 'a', mode: 'shared', waitMs: 1_000 }],
  [200, (last) => ({ op: 'renew', name: 'a', lockToken: last['lockToken'] as string })],
  [200, { op: 'get', name: 'a' }],
  [204, { op: 'release', name: 'a', lockToken }],
  [410, { op: 'release', name: 'a', lockToken }],
  [410, { op: 'downgrade', name: 'a', lockToken }],
  [410, { op: 'acquire', name: 'a', lockToken }],
  [201, { op: 'acquire', name: 'job', lockToken, owner: 'web@a:1' }],
  [400, { op: 'adopt', name: 'job', lockToken, newLockToken: ADOPTER, owner: 'two\nlines' }],
  [400, { op: 'adopt', name: 'job', lockToken }],
  [400, { op: 'adopt', name: 'job', lockToken, newLockToken: lockToken }],
  [400, { op: 'adopt', name: 'job', lockToken, newLockToken: 'short' }],
  [200, { op: 'adopt', name: 'job', lockToken, newLockToken: ADOPTER, ttlMs: 400_000, owner: 'jöb@b:2' }],
  [200, { op: 'adopt', name: 'job', lockToken, newLockToken: ADOPTER }],
  [410, { op: 'adopt', name: 'job', lockToken, newLockToken: OTHER }],
  [410, { op: 'release', name: 'job', lockToken }],
  [204, { op: 'release', name: 'job', lockToken: ADOPTER }],
  [201, { op: 'acquire', ...semaphore, lockToken, permits: 3 }],
  [409, { op: 'acquire', ...semaphore, permits: 3 }],
  [409, { op: 'downgrade', name: 'pool', lockToken }],
  [200, { op: 'get', name: 'pool' }],
  [201, { op: 'acquire', name: 'keyed', idempotencyKey: 'k', lockDelayMs: 200_000 }],
  [200, { op: 'acquire', name: 'keyed', idempotencyKey: 'k', lockDelayMs: 200_000 }],
  [410, { op: 'force', name: 'keyed', reason: 'stuck', fencingToken: 999 }],
  [200, { op: 'force', name: 'keyed', reason: 'stuck' }],
  [409, { op: 'acquire', name: 'keyed' }],
  [200, { op: 'get', name: 'keyed' }],
  [400, { op: 'acquire', name: 'a', ttlMs: 1 }],
  [201, { op: 'session.open', sessionId, owner: 'me', ttlMs: 600_000 }],
  [200, { op: 'session.open', sessionId }],
  [201, { op: 'acquire', name: 'bound', sessionId }],
  [409, (last) => ({ op: 'renew', name: 'bound', lockToken: last['lockToken'] as string })],
  [200, { op: 'session.keepalive', sessionId }],
  [200, { op: 'session.get', sessionId }],
  [204, { op: 'session.end', sessionId }],
  [410, { op: 'acquire', name: 'bound', sessionId }],
  ...['open', 'keepalive', 'get', 'end'].map((op): Step => [410, { op: `session.${op}`, sessionId }]),
  [503, { op: 'get', name: 'a' }, 'shard_unavailable'],
  [201, { op: 'session.open' }],
  [200, (last) => ({ op: 'session.keepalive', sessionId: last['sessionId'] as string })],
  [504, { op: 'session.open' }, 'outcome_unknown'],
];

/** Explanations and echoes, which the binary protocol leaves to the client. */
const NOT_IN_BINARY = [
  'id',
  'name',
  'type',
  'title',
  'requestId',
  'retryable',
  'detail',
  'errors',
  'source',
  'ageMs',
];

/** Keeps only the presence of times and generated secrets, and drops what the client sent itself. */
function comparable(response: Fields, request: ApiRequest): unknown {
  const text = JSON.stringify(response, (field, value: unknown) => {
    if (NOT_IN_BINARY.includes(field)) return undefined;
    // The binary section with `retryAfterMs` always has a length of the queue.
    if (field === 'queueLength' && value === 0) return undefined;
    // JSON shows a holder without an owner as "".
    if (field === 'owner' && value === '') return undefined;
    if (field === 'lockToken' || field === 'sessionId') {
      if (value === (request.newLockToken ?? request[field])) return undefined;
      return request.idempotencyKey === undefined ? 'generated' : value;
    }
    // A slot's counter begins at the clock's milliseconds, times 1,000.
    if (field === 'fencingToken' || field === 'revision') return Number(value) % 1_000;
    return field.endsWith('Ms') && field !== 'ttlMs' ? 'a time' : value;
  });
  return JSON.parse(text);
}

async function responsesOver(protocol: Protocol): Promise<unknown[]> {
  const rig = await startRig({ requestTimeoutMs: 60_000 });
  onTestFinished(() => rig.stop());
  const all: unknown[] = [];
  let last: Fields = {};
  for (const [status, step, failWith] of STEPS) {
    const request = typeof step === 'function' ? step(last) : step;
    rig.worker.fate = rejecting(failWith);
    // The front retries an open until its request times out, unless the process stops.
    if (failWith === 'outcome_unknown')
      rig.worker.onOp = ({ connection }) => rig.front.connections.get(connection)!.shutDown();
    last = await send(rig, protocol, request);
    expect(last, `${protocol}: ${JSON.stringify(request)}`).toMatchObject({ status });
    all.push({ op: request.op, response: comparable(last, request) });
  }
  return all;
}

test('every op has the same responses in all protocols', async () => {
  const ops = STEPS.flatMap(([, step]) => (typeof step === 'function' ? [] : step.op));
  // HTTP has no watches.
  expect(new Set([...ops, 'watch', 'unwatch'])).toEqual(new Set(SOCKET_OPS.keys()));
  const http = await responsesOver('http');
  expect(await responsesOver('json')).toEqual(http);
  expect(await responsesOver('binary')).toEqual(http);
});
