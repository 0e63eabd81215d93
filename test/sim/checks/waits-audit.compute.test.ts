/** Tests the audit of queues with one fault each, and with correct histories. */
import { Buffer } from 'node:buffer';
import { beforeEach, describe, expect, it } from 'vitest';
import { LIMITS } from '../../../src/platform/limits.ts';
import type { AuditOptions } from './audit-options.ts';
import { HERD, History, type OpRecord, PLAIN, type Rule, type Seen, type Violation } from './history.ts';
import type { Grant, Idle, Wait } from './journal-state.ts';
import { checkWaits } from './waits-audit.ts';

const NAME = 'order-1';
const LONG_MS = LIMITS.reattachMs + 5_000;

let closedAt: Map<number, number>;
let killedAt: Map<number, number>;
let history: History;
beforeEach(() => {
  closedAt = new Map();
  killedAt = new Map();
  history = new History(closedAt, killedAt);
});

/** A request on connection 1 to wait for a minute. */
function requests(token: string, sentAt: number, more: Partial<OpRecord> = {}): OpRecord {
  const record: OpRecord = {
    id: history.ops.length + 1,
    client: 'c',
    name: NAME,
    op: 'acquire',
    token,
    fencingToken: 0,
    target: { ...PLAIN, waitMs: 60_000 },
    sentAt,
    patienceMs: Infinity,
    endedAt: Infinity,
    seen: undefined,
    after: 0,
    wire: 1,
    copies: 0,
    unheardAt: Infinity,
    queuedAt: Infinity,
    cancelledAt: Infinity,
    ...more,
  };
  history.ops.push(record);
  return record;
}

function responded(endedAt: number, seen: Partial<Seen>): Partial<OpRecord> {
  const rest: Seen = { status: 409, code: '', fencingToken: 0, yes: false, holders: [], released: 0 };
  return { endedAt, seen: { ...rest, ...seen } };
}

function queueEntry(token: string, queuedAt: number, more: Partial<Wait> = {}): Wait {
  const bytes = Buffer.from(token).toString('hex');
  return { name: NAME, token: bytes, number: 1, queuedAt, endedAt: Infinity, end: '', ...more };
}

function grantOf(wait: Wait, grantedAt: number, bySince: number): Grant {
  const { name, token } = wait;
  const who = { name, token, fencingToken: 9, mode: 0, by: 't', bySince, wait };
  return { ...who, grantedAt, ttlMs: 1_000, takenOverAt: -Infinity, endedAt: Infinity, reason: '' };
}

type Written = Partial<{ waits: Wait[]; idles: Idle[]; grants: Grant[]; owners: Record<string, string[]> }>;

function rules(
  { waits = [], idles = [], grants = [], owners = {} }: Written,
  options: Partial<AuditOptions> = {},
): Rule[] {
  const violations: Violation[] = [];
  const all = { honestClocks: true, prompt: false, attentive: true, wellFrom: 1_000, ...options };
  checkWaits(waits, idles, grants, history, all, violations, (name) => owners[name] ?? []);
  return violations.map(({ rule }) => rule);
}

describe('a queue position', () => {
  it('is written before it is reported', () => {
    requests('a', 0, { queuedAt: 10 });
    expect(rules({ waits: [queueEntry('a', 9)] })).toEqual([]);
    expect(rules({ waits: [queueEntry('a', 11)] })).toEqual(['durability']);
    expect(rules({})).toEqual(['durability']);
  });

  it('is kept while its client waits and all is well', () => {
    requests('a', 0);
    const lost = queueEntry('a', 5, { end: 'lost', endedAt: 9_000 });
    expect(rules({ waits: [lost] })).toEqual(['liveness']);
    expect(rules({ waits: [lost] }, { wellFrom: 8_500 })).toEqual([]);
    closedAt.set(1, 7_500);
    expect(rules({ waits: [lost] })).toEqual([]);
  });
});

describe('a grant after a wait', () => {
  it('goes to a client that is still connected', () => {
    const wait = queueEntry('a', 5);
    requests('a', 0);
    const grants = [grantOf(wait, 20_000, 0)];
    expect(rules({ grants })).toEqual([]);
    closedAt.set(1, 19_900);
    expect(rules({ grants })).toEqual([]);
    closedAt.set(1, 1_000);
    expect(rules({ grants })).toEqual(['live client']);
    expect(rules({ grants }, { attentive: false })).toEqual([]);
    requests('a', 2_000, { wire: 2 });
    expect(rules({ grants })).toEqual([]);
  });

  it('never goes to a client whose process died before the owner took over', () => {
    const wait = queueEntry('a', 5);
    requests('a', 0, { queuedAt: 10 });
    closedAt.set(1, 1_000);
    killedAt.set(1, 1_000);
    expect(rules({ waits: [wait], grants: [grantOf(wait, 1_200, 900)] }, { attentive: false })).toEqual([]);
    expect(rules({ waits: [wait], grants: [grantOf(wait, 1_200, 1_100)] }, { attentive: false })).toEqual([
      'live client',
    ]);
  });

  it('may go to such a client if its request was parked at the owner, until the owner notices the death', () => {
    const wait = queueEntry('a', 1_100);
    requests('a', 0);
    closedAt.set(1, 1_000);
    killedAt.set(1, 1_000);
    expect(rules({ grants: [grantOf(wait, 1_200, 1_100)] }, { attentive: false })).toEqual([]);
    expect(rules({ grants: [grantOf(wait, 9_000, 1_100)] }, { attentive: false })).toEqual(['live client']);
  });
});

describe('a free lock', () => {
  it('goes to its waiter once the faults are over', () => {
    const wait = queueEntry('a', 5);
    requests('a', 0);
    const idle = (from: number, to: number): Idle => ({ wait, from, to, graceFrom: from });
    expect(rules({ idles: [idle(0, 2_000)] })).toEqual([]);
    expect(rules({ idles: [idle(2_000, 9_000)] })).toEqual(['liveness']);
    expect(rules({ idles: [idle(0, 2_900)] }, { prompt: true })).toEqual(['liveness']);
    expect(rules({ idles: [idle(0, 100)] }, { prompt: true, still: true })).toEqual(['liveness']);
  });

  it('is reserved for a disconnected waiter only for the grace period after the last change of owner', () => {
    const wait = queueEntry('a', 5);
    requests('a', 0);
    closedAt.set(1, 10);
    const idle: Idle = { wait, from: 2_000, to: 2_000 + LONG_MS, graceFrom: 2_000 };
    expect(rules({ idles: [idle] })).toEqual(['liveness']);
    expect(rules({ idles: [{ ...idle, graceFrom: 6_000 }] })).toEqual([]);
  });
});

describe('a wait', () => {
  it('ends when its time is over', () => {
    requests('a', 0, responded(60_010, { code: 'wait_timeout' }));
    requests('b', 0, responded(30_000, { code: 'lock_held' }));
    expect(rules({})).toEqual([]);
    requests('c', 0, responded(30_000, { code: 'wait_timeout' }));
    expect(rules({})).toEqual(['queue']);
    expect(rules({}, { honestClocks: false })).toEqual([]);
    requests('d', 0, responded(61_000, { code: 'wait_timeout' }));
    expect(rules({}, { prompt: true })).toEqual(['queue', 'queue']);
  });

  it('may end late behind the herd, but only at the worker that serves the herd', () => {
    requests('a', 1, responded(61_000, { code: 'wait_timeout' }));
    requests('h', 0, { name: HERD, ...responded(60_500, { code: 'wait_timeout' }) });
    expect(rules({ owners: { [NAME]: ['t', 'u'], [HERD]: ['u'] } }, { prompt: true })).toEqual([]);
    expect(rules({ owners: { [NAME]: ['t'], [HERD]: ['u'] } }, { prompt: true })).toEqual(['queue']);
  });

  it('is cancelled by its client, or by a later request for the same claim', () => {
    requests('a', 0, { ...responded(500, { code: 'cancelled' }), cancelledAt: 400 });
    requests('b', 0, responded(500, { code: 'cancelled' }));
    requests('b', 300);
    expect(rules({}, { still: true })).toEqual([]);
    requests('c', 0, responded(500, { code: 'cancelled' }));
    expect(rules({}, { still: true })).toEqual(['queue']);
    requests('d', 0);
    requests('d', 300, responded(500, { code: 'cancelled' }));
    expect(rules({}, { still: true })).toEqual(['queue', 'queue']);
    // The owner may have changed, and the earlier request may have been sent again after this one.
    expect(rules({})).toEqual(['queue']);
  });

  it('outlives its owner', () => {
    requests('a', 0, responded(100, { status: 503, code: 'moving' }));
    expect(rules({})).toEqual([]);
    expect(rules({}, { prompt: true })).toEqual(['queue']);
  });
});
