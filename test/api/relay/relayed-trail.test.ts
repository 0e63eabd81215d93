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
import { until } from '../../patience.ts';

const QUERY: Query = { about: { principal: 'me' }, namespace: undefined, limit: 1_000 };
const LOG = { info() {}, error() {} };

const withLog = (ask: AuditQueries['ask']): AuditTrail => ({ responses: { ask }, rejected() {} });
const returning = (event: string): AuditTrail => withLog(async () => ({ events: [event], next: undefined }));

/** @param trails by the address of their owner */
function gatewayOf(trails: Record<string, AuditTrail | undefined>) {
  const calls: string[] = [];
  const trail = new RelayedTrail(
    {
      living: () =>
        Object.keys(trails).map((address) => ({ info: { address, process: address } as TermInfo })),
      call: async ({ address }, call) => {
        calls.push(`${call.kind} ${address}`);
        return JSON.parse(await serveAuditCall(trails[address], JSON.stringify(call), LOG));
      },
    },
    undefined,
    LOG,
  );
  return { trail, calls };
}

test('queries go to the first owner by address that has a log, for as long as it lives', async () => {
  const trails: Record<string, AuditTrail | undefined> = {
    c: returning('c'),
    b: returning('b'),
    a: undefined,
  };
  const { trail, calls } = gatewayOf(trails);
  for (let i = 0; i < 2; i++) expect((await trail.ask(QUERY)).events).toEqual(['b']);
  expect(calls).toEqual(['abilities a', 'abilities b', 'query b', 'query b']);
  delete trails['b'];
  expect((await trail.ask(QUERY)).events).toEqual(['c']);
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
  expect(next).toEqual({ group: 1, skip: events.length });
});

test('rejections reach an owner with a trail, even if it has no log', async () => {
  const rejected = vi.fn();
  const requests = { count: 3, samples: [{ key: 'a', principal: 'me', owner: '' }] };
  gatewayOf({ a: undefined, b: { responses: undefined, rejected } }).trail.rejected('forbidden', requests);
  await until(() => expect(rejected.mock.calls).toEqual([['forbidden', requests]]));
});
