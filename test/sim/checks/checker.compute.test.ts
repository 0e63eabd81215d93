/**
 * The checker judges the simulation, so it needs tests of its own. Each history here
 * has exactly one known fault, which the checker must find. It must find nothing in
 * a correct history.
 */
import { describe, expect, it } from 'vitest';
import { checkHistory } from './checker.ts';
import {
  History,
  type Claim,
  type OpName,
  type OpRecord,
  PLAIN,
  type Rule,
  type Seen,
  type Shown,
  type Target,
} from './history.ts';
import { linearize } from './linearize.ts';

const NAME = 'order-1';
const SEEN: Seen = { status: 200, code: '', fencingToken: 0, yes: false, holders: [], released: 0 };
const HELD: Partial<Seen> = { status: 409, code: 'lock_held' };
const NOT_HELD: Partial<Seen> = { status: 410, code: 'not_held' };
const SHARED: Target = { ...PLAIN, mode: 'shared' };
const TWO_PERMITS: Target = { ...PLAIN, mode: 'semaphore', limit: 2 };
const WAITS: Target = { ...PLAIN, waitMs: 5_000 };

/** Builds the history of one lock, line by line. */
class Script {
  readonly history = new History();

  claim(token: string, more: Partial<Claim> = {}): Claim {
    const claim: Claim = {
      token,
      owner: `owner of ${token}`,
      name: NAME,
      client: 'c',
      mode: 'exclusive',
      limit: 0,
      permits: 1,
      session: '',
      isMade: false,
      firstSentAt: 0,
      fencingToken: 0,
      promisedUntil: 0,
      ownedUntilAtLeast: 0,
      releaseSentAt: Infinity,
      downgradeSentAt: Infinity,
      beliefs: [],
      ...more,
    };
    this.history.addClaim(claim);
    return claim;
  }

  /** `seen` undefined: there was no response. */
  op(
    op: OpName,
    token: string,
    sentAt: number,
    endedAt: number,
    seen?: Partial<Seen>,
    more: Partial<OpRecord> = {},
  ): this {
    this.history.ops.push({
      id: this.history.ops.length + 1,
      client: 'c',
      name: NAME,
      op,
      token,
      fencingToken: 0,
      target: PLAIN,
      sentAt,
      patienceMs: Infinity,
      endedAt: seen === undefined ? Infinity : endedAt,
      seen: seen === undefined ? undefined : { ...SEEN, ...seen },
      after: 0,
      wire: 1,
      copies: 0,
      unheardAt: Infinity,
      queuedAt: Infinity,
      cancelledAt: Infinity,
      ...more,
    });
    return this;
  }

  /** A grant that is returned at once and is valid for one second. */
  granted(token: string, at: number, fencingToken: number, target: Target = PLAIN, sentAt = at): this {
    if (!this.history.claims.has(token)) {
      const until = at + 1_000;
      const beliefs = [{ from: at + 1, until }];
      const { mode, limit } = target;
      const times = { firstSentAt: sentAt, promisedUntil: until, ownedUntilAtLeast: until, beliefs };
      this.claim(token, { fencingToken, mode, limit, ...times });
    }
    return this.op('acquire', token, sentAt, at + 1, { status: 201, fencingToken }, { target });
  }

  released(token: string, at: number): this {
    const claim = this.history.claims.get(token)!;
    claim.releaseSentAt = at;
    for (const belief of claim.beliefs) belief.until = Math.min(belief.until, at);
    return this.op('release', token, at, at + 1, { status: 204 });
  }

  holders(...tokens: readonly string[]): Shown[] {
    return tokens.map((token) => {
      const { owner, fencingToken } = this.history.claims.get(token)!;
      return { owner, fencingToken };
    });
  }

  rules(honestClocks = true): Set<Rule> {
    return new Set(checkHistory(this.history, { honestClocks }).map(({ rule }) => rule));
  }
}

describe('histories without a fault', () => {
  it('accepts a lock that passes from one holder to the next', () => {
    const script = new Script()
      .granted('a', 0, 1)
      .released('a', 500)
      .granted('b', 502, 3)
      .granted('c', 1_600, 5);
    script.op('get', '', 1_700, 1_701, { yes: true, holders: script.holders('c') });
    script
      .op('renew', 'b', 1_800, 1_801, NOT_HELD)
      .op('verify', 'c', 1_900, 1_901, { yes: true, fencingToken: 5 });
    expect(script.rules()).toEqual(new Set());
  });

  it('accepts that an acquire without a response took effect much later', () => {
    const script = new Script().granted('a', 0, 1);
    script.claim('b', { ownedUntilAtLeast: 1_100 });
    script.op('acquire', 'b', 100, 0).released('a', 500);
    script.claim('c').beliefs.length = 0;
    script.op('acquire', 'c', 600, 601, { ...HELD, holders: [{ owner: 'owner of b', fencingToken: 3 }] });
    expect(script.rules()).toEqual(new Set());
  });

  it('accepts that an acquire without a response never took effect', () => {
    const script = new Script().granted('a', 0, 1).released('a', 500);
    script.claim('b', { ownedUntilAtLeast: 1_100 });
    script.op('acquire', 'b', 100, 0).op('get', '', 600, 601, { yes: false });
    expect(script.rules()).toEqual(new Set());
  });

  it('accepts a retried acquire that finds its claim, and a retried release that finds none', () => {
    const script = new Script();
    script.claim('a', { fencingToken: 1, ownedUntilAtLeast: 1_000, releaseSentAt: 200 });
    script.op('acquire', 'a', 0, 0).op('acquire', 'a', 100, 101, { status: 200, fencingToken: 1 });
    script.op('release', 'a', 200, 0).op('release', 'a', 300, 301, NOT_HELD);
    expect(script.rules()).toEqual(new Set());
  });

  it('accepts a waiting retry that finds the grant of its first request, even after later grants', () => {
    const target: Target = { ...WAITS, mode: 'shared' };
    const retried = (first: boolean): Script => {
      const script = new Script();
      script.claim('a', { fencingToken: 1, mode: 'shared', ownedUntilAtLeast: 1_000 });
      if (first) script.op('acquire', 'a', 0, 0, undefined, { target });
      return script
        .granted('b', 100, 2, target)
        .op('acquire', 'a', 300, 301, { status: 201, fencingToken: 1 }, { target });
    };
    expect(retried(true).rules()).not.toContain('fencing');
    expect(retried(false).rules()).toContain('fencing');
  });

  it('accepts a waiting retry that reports the existing claim as new', () => {
    const retried = (fencingToken: number, target: Target): Script =>
      new Script()
        .granted('a', 0, 1, target)
        .op('acquire', 'a', 100, 101, { status: 201, fencingToken }, { target });
    expect(retried(1, WAITS).rules()).not.toContain('repeat');
    expect(retried(3, WAITS).rules()).toContain('repeat');
    expect(retried(1, { ...WAITS, waitMs: 0 }).rules()).toContain('repeat');
  });

  it('accepts a late expiry, because no client is owed the lock at once', () => {
    const script = new Script().granted('a', 0, 1);
    script.claim('b');
    script.op('acquire', 'b', 5_000, 5_001, { ...HELD, holders: script.holders('a') });
    expect(script.rules()).toEqual(new Set());
  });
});

describe('histories with a fault', () => {
  it('finds two holders at one time', () => {
    expect(new Script().granted('a', 0, 1).granted('b', 500, 2).rules()).toContain('exclusion');
  });

  it('finds two simultaneous grants even if no client relied on them', () => {
    const script = new Script().granted('a', 0, 1).granted('b', 500, 2);
    for (const claim of script.history.claims.values()) claim.beliefs.length = 0;
    expect(script.rules()).toEqual(new Set(['freed early', 'linearizability']));
  });

  it('finds a fencing token that does not rise', () => {
    const script = new Script().granted('a', 0, 7).released('a', 100).granted('b', 200, 6);
    expect(script.rules()).toContain('fencing');
  });

  it('finds a fencing token lower than one that only a reader saw', () => {
    const script = new Script().granted('a', 2_000, 3);
    script.claim('x', { owner: 'x' });
    script.op('get', '', 100, 101, { yes: true, holders: [{ owner: 'x', fencingToken: 9 }] });
    expect(script.rules()).toContain('fencing');
  });

  it('finds a fencing token that was issued twice', () => {
    const script = new Script().granted('a', 0, 7).released('a', 100).granted('b', 200, 7);
    expect(script.rules()).toContain('fencing');
  });

  it('finds a lock that was freed before its time and taken by another', () => {
    expect(new Script().granted('a', 0, 1).granted('b', 990, 2).rules()).toContain('freed early');
    expect(new Script().granted('a', 0, 1).granted('b', 1_010, 2).rules()).toEqual(new Set());
  });

  it('finds a lock that was freed early and only read', () => {
    const script = new Script().granted('a', 0, 1).op('get', '', 500, 501, { yes: false });
    expect(script.rules()).toEqual(new Set(['linearizability']));
  });

  it('finds a lost lock: its holder is told that it does not hold it', () => {
    const script = new Script().granted('a', 0, 1).op('renew', 'a', 500, 501, NOT_HELD);
    expect(script.rules()).toEqual(new Set(['linearizability']));
  });

  it('finds a stale token that renews or releases', () => {
    const renewed = new Script().granted('a', 0, 1).released('a', 100).granted('b', 200, 3);
    renewed.op('renew', 'a', 300, 301, { status: 200, fencingToken: 1 });
    expect(renewed.rules()).toContain('stale token');
    const released = new Script()
      .granted('a', 0, 1)
      .granted('b', 1_200, 3)
      .op('release', 'a', 1_300, 1_301, { status: 204 });
    expect(released.rules()).toContain('stale token');
  });

  it('finds a stale token that ended a newer claim', () => {
    const script = new Script().granted('a', 0, 1).released('a', 100).granted('b', 200, 3);
    script.op('release', 'a', 300, 301, NOT_HELD).op('renew', 'b', 400, 401, NOT_HELD);
    expect(script.rules()).toEqual(new Set(['linearizability']));
  });

  it('finds a retry that acquired the lock a second time', () => {
    const script = new Script().granted('a', 0, 1).released('a', 100).granted('a', 200, 3);
    expect(script.rules()).toContain('repeat');
  });

  it('finds a retry that returns a different fencing token', () => {
    const script = new Script()
      .granted('a', 0, 1)
      .op('acquire', 'a', 100, 101, { status: 200, fencingToken: 2 });
    expect(script.rules()).toContain('repeat');
  });

  it('finds a copy on the wire that took the lock again after its release', () => {
    const script = new Script();
    script.claim('a', { fencingToken: 1, ownedUntilAtLeast: 1_000, releaseSentAt: 100 });
    script
      .op('acquire', 'a', 0, 1, { status: 201, fencingToken: 1 }, { copies: 1 })
      .op('release', 'a', 100, 101, { status: 204 });
    script.claim('b');
    script.op('acquire', 'b', 200, 201, { ...HELD, holders: [{ owner: 'owner of a', fencingToken: 3 }] });
    expect(script.rules()).toContain('repeat');
  });

  it('finds a rejection that did take effect', () => {
    const script = new Script();
    script.claim('a', { ownedUntilAtLeast: 0 });
    script.op('acquire', 'a', 0, 1, { status: 503, code: 'shard_unavailable' });
    script.op('get', '', 10, 11, { yes: true, holders: [{ owner: 'owner of a', fencingToken: 1 }] });
    expect(script.rules()).toEqual(new Set(['linearizability']));
  });

  it('finds a stale read', () => {
    const script = new Script().granted('a', 0, 1).released('a', 100).granted('b', 200, 3);
    script.op('get', '', 300, 301, { yes: true, holders: script.holders('a') });
    expect(script.rules()).toContain('linearizability');
  });

  it("ignores deadlines if the owner's clock jumped, but checks everything else", () => {
    expect(new Script().granted('a', 0, 1).granted('b', 500, 2).rules(false)).toEqual(new Set());
    expect(new Script().granted('a', 0, 2).granted('b', 500, 1).rules(false)).toContain('fencing');
  });
});

describe('locks with several holders or with waiters', () => {
  it('are held by readers together, and by as many as a semaphore has permits', () => {
    const readers = new Script().granted('a', 0, 1, SHARED).granted('b', 10, 2, SHARED);
    readers.op('get', '', 20, 21, { yes: true, holders: readers.holders('a', 'b') });
    expect(readers.rules()).toEqual(new Set());
    const semaphore = new Script().granted('a', 0, 1, TWO_PERMITS).granted('b', 10, 2, TWO_PERMITS);
    semaphore.claim('c', { mode: 'semaphore', limit: 2 });
    semaphore.op(
      'acquire',
      'c',
      20,
      21,
      { ...HELD, holders: semaphore.holders('a') },
      { target: TWO_PERMITS },
    );
    semaphore.released('a', 30).granted('d', 40, 4, TWO_PERMITS);
    expect(semaphore.rules()).toEqual(new Set());
  });

  it('are not held by a reader and a writer together, nor by more clients than there are permits', () => {
    expect(new Script().granted('a', 0, 1, SHARED).granted('b', 10, 2).rules()).toContain('exclusion');
    expect(new Script().granted('a', 0, 1).granted('b', 10, 2, SHARED).rules()).toContain('freed early');
    const semaphore = new Script().granted('a', 0, 1, TWO_PERMITS).granted('b', 10, 2, TWO_PERMITS);
    expect(semaphore.granted('c', 20, 3, TWO_PERMITS).rules()).toEqual(
      new Set(['exclusion', 'linearizability']),
    );
  });

  it('show all holders in the order of their grants, and the oldest holder in a rejection', () => {
    for (const [shown, isRight] of [
      [['a', 'b'], true],
      [['b', 'a'], false],
      [['a'], false],
    ] as const) {
      const script = new Script().granted('a', 0, 1, SHARED).granted('b', 10, 2, SHARED);
      script.op('get', '', 20, 21, { yes: true, holders: script.holders(...shown) });
      expect(script.rules().size === 0).toBe(isRight);
    }
    const rejected = new Script().granted('a', 0, 1, SHARED).granted('b', 10, 2, SHARED);
    rejected.claim('c');
    rejected.op('acquire', 'c', 20, 21, { ...HELD, holders: rejected.holders('b') });
    expect(rejected.rules()).toEqual(new Set(['linearizability']));
  });

  it('may be granted to a waiter, and may be rejected while nobody holds them', () => {
    const script = new Script().granted('a', 0, 1).released('a', 500).granted('b', 500, 3, WAITS, 10);
    script.claim('c');
    script.op('acquire', 'c', 2_000, 2_001, HELD);
    expect(script.rules()).toEqual(new Set());
  });

  it('let a waiter give up by releasing its token', () => {
    const script = new Script().granted('a', 0, 1);
    script.claim('b');
    const lost = { status: 409, code: 'cancelled' } as const;
    script.op('acquire', 'b', 10, 21, lost, { target: WAITS }).op('release', 'b', 20, 21, { status: 204 });
    script.op('acquire', 'b', 30, 31, NOT_HELD);
    expect(script.rules()).toEqual(new Set());
    const never = new Script().granted('a', 0, 1);
    never.claim('b');
    expect(never.op('release', 'b', 20, 21, { status: 204 }).rules()).toEqual(new Set(['linearizability']));
  });

  it('are not withdrawn from a holder, unless a concurrent request with the same token is cancelled', () => {
    const cancelled = { status: 409, code: 'cancelled' } as const;
    const script = new Script().granted('a', 0, 1);
    script.op('acquire', 'a', 10, 20, cancelled, { target: WAITS });
    expect(script.rules()).toEqual(new Set());
    const alone = new Script();
    alone.claim('a');
    alone.op('acquire', 'a', 10, 20, cancelled, { target: WAITS }).op('verify', 'a', 0, 1, { yes: true });
    expect(alone.rules()).toEqual(new Set(['linearizability']));
  });

  it('may have been granted to a wait whose response came too late', () => {
    const script = new Script();
    script.claim('a', { ownedUntilAtLeast: 1_000 });
    script.op('acquire', 'a', 0, 3_000, NOT_HELD, { target: WAITS });
    expect(script.rules()).toEqual(new Set());
  });

  it('are taken from all holders by a forced release', () => {
    const script = new Script().granted('a', 0, 1, SHARED).granted('b', 10, 2, SHARED);
    script.op('force', '', 100, 101, { released: 2 }).granted('c', 102, 5);
    expect(script.rules()).toEqual(new Set());
    const stays = new Script().granted('a', 0, 1).op('force', '', 100, 101, { released: 1 });
    stays.op('renew', 'a', 200, 201, { status: 200, fencingToken: 1 });
    expect(stays.rules()).toEqual(new Set(['linearizability']));
    const fewer = new Script().granted('a', 0, 1, SHARED).granted('b', 10, 2, SHARED);
    expect(fewer.op('force', '', 100, 101, { released: 1 }).rules()).toEqual(new Set(['linearizability']));
  });

  it('are lost by each copy of a forced release', () => {
    const twice = (copies: number): Script =>
      new Script()
        .granted('a', 0, 1)
        .op('force', '', 100, 0, undefined, { copies })
        .granted('b', 200, 3)
        .granted('c', 300, 5);
    expect(twice(1).rules()).toEqual(new Set());
    expect(twice(0).rules()).toContain('linearizability');
  });

  it('are lost by a copy of a forced release whose response was a rejection', () => {
    const rejected = (copies: number): Script =>
      new Script()
        .granted('a', 0, 1)
        .op('force', '', 100, 101, { status: 503, code: 'overloaded' }, { copies })
        .granted('b', 200, 3);
    expect(rejected(1).rules()).toEqual(new Set());
    expect(rejected(0).rules()).toContain('freed early');
  });

  it('keep their other holders when one claim is force-released', () => {
    const script = new Script().granted('a', 0, 1, SHARED).granted('b', 10, 2, SHARED);
    script.op('force', '', 100, 101, { released: 1 }, { fencingToken: 1 });
    script.op('get', '', 110, 111, { yes: true, holders: script.holders('b') });
    expect(script.rules()).toEqual(new Set());
  });
});

it('decides a history with many ops without a response', () => {
  const script = new Script();
  for (let i = 0; i < 40; i++) {
    script.claim(`u${i}`, { ownedUntilAtLeast: i * 10 });
    script.op('acquire', `u${i}`, i, 0).op('release', `u${i}`, i + 0.5, 0);
  }
  script.granted('a', 1_000, 50).released('a', 1_100).granted('b', 1_200, 52);
  const { ops, claims } = script.history;
  expect(linearize(ops, [...claims.values()])).toBe('ok');
});

describe('permits and downgrades', () => {
  const rulesOf = ({ history }: Script): Set<Rule> =>
    new Set(checkHistory(history, { honestClocks: true }).map(({ rule }) => rule));
  const held = (from: number) => ({
    beliefs: [{ from, until: 100 }],
    promisedUntil: 100,
    ownedUntilAtLeast: 100,
  });

  it.each([
    [1, []],
    [2, ['exclusion', 'linearizability']],
  ])('a claim with %i permits beside one with 2 of 3 breaks the rules %j', (permits, broken) => {
    const script = new Script();
    const three = { mode: 'semaphore', limit: 3 } as const;
    script.claim('a', { ...three, permits: 2, ...held(2) });
    script.claim('b', { ...three, permits, ...held(4) });
    script.op(
      'acquire',
      'a',
      1,
      2,
      { status: 201, fencingToken: 1 },
      { target: { ...PLAIN, ...three, permits: 2 } },
    );
    script.op(
      'acquire',
      'b',
      3,
      4,
      { status: 201, fencingToken: 2 },
      { target: { ...PLAIN, ...three, permits } },
    );
    expect(rulesOf(script)).toEqual(new Set(broken));
  });

  it.each([
    ['before', 3, { fencingToken: 1 }, []],
    ['without a response before', 3, undefined, []],
    ['after', 20, { fencingToken: 1 }, ['exclusion', 'freed early', 'stale token', 'linearizability']],
  ])('a downgrade %s the grant to a reader', (_, sentAt, seen, broken) => {
    const script = new Script();
    script.claim('writer', { downgradeSentAt: sentAt, ...held(2) });
    script.claim('reader', { mode: 'shared', ...held(11) });
    script.op('acquire', 'writer', 1, 2, { status: 201, fencingToken: 1 });
    script.op('downgrade', 'writer', sentAt, sentAt + 1, seen);
    script.op('acquire', 'reader', 10, 11, { status: 201, fencingToken: 3 }, { target: SHARED });
    expect(rulesOf(script)).toEqual(new Set(broken));
  });
});
