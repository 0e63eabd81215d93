import { expect, test, vi } from 'vitest';
import { serveAuditCall } from '../../../src/api/relay/audit-calls.ts';
import { RelayedTrail } from '../../../src/api/relay/relayed-trail.ts';
import {
  type AuditQueries,
  type AuditTrail,
  AuditUnavailable,
  NoAuditLog,
  type Query,
} from '../../../src/audit/query.ts';
import { LIMITS } from '../../../src/platform/limits.ts';
import type { TermInfo } from '../../../src/worker/channel/messages.ts';
import { until } from '../../../harness/patience.ts';

const QUERY: Query = { about: { principal: 'me' }, namespace: undefined, limit: 1_000 };
const LOG = { info() {}, error() {} };

const withLog = (ask: AuditQueries['ask']): AuditTrail => ({ responses: { ask }, rejected() {} });

/** A log with these events, newest first. */
function logSince(oldestMs: AuditQueries['oldestMs'], ...events: string[]): AuditTrail {
  const ask: AuditQueries['ask'] = async ({ cursor, limit }) => {
    const skip = (cursor?.skip ?? 0) + limit;
    return {
      events: events.slice(cursor?.skip, skip),
      next: skip < events.length ? { group: 1, skip } : undefined,
    };
  };
  return { responses: { oldestMs, ask }, rejected() {} };
}

/** @param trails by the address of their owner */
function gatewayOf(trails: Record<string, AuditTrail | undefined>, own?: AuditTrail) {
  const unreachable = new Set<string>();
  const trail = new RelayedTrail(
    {
      living: () =>
        Object.keys(trails).map((address) => ({ info: { address, process: address } as TermInfo })),
      call: async ({ address }, call) => {
        if (unreachable.has(address)) throw new AuditUnavailable('no link');
        return JSON.parse(await serveAuditCall(trails[address], JSON.stringify(call), LOG));
      },
    },
    own && { address: 'gateway', queries: own.responses! },
    LOG,
  );
  return { trail, unreachable, events: async () => (await trail.ask(QUERY)).events };
}

test('queries go to the log that reaches back furthest at the time', async () => {
  const trails = { a: undefined, b: logSince(null), c: logSince(2, 'c'), d: logSince(1, 'd') };
  const { events } = gatewayOf(trails, logSince(3, 'own'));
  expect(await events()).toEqual(['d']);
  trails.d = logSince(4, 'd');
  expect(await events()).toEqual(['c']);
  trails.c = logSince(4, 'c');
  expect(await events()).toEqual(['own']);
});

test('an unreachable owner fails a query only if its log may be the oldest', async () => {
  const { events, unreachable } = gatewayOf({ a: logSince(2, 'a'), b: logSince(1, 'b') });
  unreachable.add('a');
  await expect(events()).rejects.toThrow(AuditUnavailable);
  unreachable.clear();
  await events();
  unreachable.add('a');
  expect(await events()).toEqual(['b']);
  unreachable.add('b');
  await expect(events()).rejects.toThrow(AuditUnavailable);
});

test('a cursor leads every gateway to the log that it came from, or to an error', async () => {
  const [a, b] = [logSince(1, 'a2', 'a1'), logSince(2, 'b2', 'b1')];
  const { next } = await gatewayOf({ b }).trail.ask({ ...QUERY, limit: 1 });
  const query = { ...QUERY, cursor: next! };
  expect((await gatewayOf({ a, b }).trail.ask(query)).events).toEqual(['b1']);
  await expect(gatewayOf({ a }).trail.ask(query)).rejects.toThrow('begin without a cursor');
});

test('a log that is missing differs from one that is unavailable', async () => {
  await expect(gatewayOf({ a: undefined }).trail.ask(QUERY)).rejects.toThrow(NoAuditLog);
  await expect(gatewayOf({}).trail.ask(QUERY)).rejects.toThrow(AuditUnavailable);
  const behind = new AuditUnavailable('behind');
  await expect(gatewayOf({ a: withLog(() => Promise.reject(behind)) }).trail.ask(QUERY)).rejects.toEqual(
    behind,
  );
});

test('a page that is too large for a link is shortened, and its cursor continues it', async () => {
  const event = 'x'.repeat(LIMITS.auditEventBytesMax);
  const a = withLog(async ({ limit }) => ({
    events: Array(limit).fill(event),
    next: { group: 1, skip: limit },
  }));
  const { events, next } = await gatewayOf({ a }).trail.ask(QUERY);
  expect(events.length * event.length).toBeLessThan(LIMITS.relayedPageBytesMax);
  expect(next).toMatchObject({ group: 1, skip: events.length });
});

test('rejections reach an owner with a trail, even if it has no log', async () => {
  const rejected = vi.fn();
  const requests = { count: 3, samples: [{ key: 'a', principal: 'me', owner: '' }] };
  gatewayOf({ a: undefined, b: { responses: undefined, rejected } }).trail.rejected('forbidden', requests);
  await until(() => expect(rejected.mock.calls).toEqual([['forbidden', requests]]));
});
