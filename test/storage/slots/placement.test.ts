import { describe, expect, it } from 'vitest';
import { LIMITS } from '../../../src/platform/limits.ts';
import { candidates, Placement, servingElsewhere } from '../../../src/storage/slots/placement.ts';
import type { TermRecord, TermState } from '../../../src/storage/slots/records.ts';
import { successorOf, ownerOf } from '../../../src/storage/slots/rendezvous.ts';

const SLOTS = 512;
const A = 'a'.repeat(16);
const B = 'b'.repeat(16);
const C = 'c'.repeat(16);

/** Terms by id: `process state`. */
function living(terms: Readonly<Record<string, readonly [string, TermState]>>): Map<string, TermRecord> {
  const records = Object.entries(terms).map(([id, [process, state]]): [string, TermRecord] => {
    return [id, { process, address: `${process}:1`, version: 'test', lane: 0, born: 1, state, seq: 0 }];
  });
  return new Map(records);
}

function ownersOf(placement: Placement): (string | undefined)[] {
  return Array.from({ length: SLOTS }, (_, slot) => placement.ownerOf(slot));
}

describe('a placement', () => {
  it('uses the terms from the last update', () => {
    const placement = new Placement();
    expect(placement.ownerOf(3)).toBeUndefined();
    expect(placement.successorOf(C)).toBeUndefined();
    for (const terms of [[A], [A, B], [B], [C, B, A]]) {
      placement.update(terms, 1);
      expect(ownersOf(placement)).toEqual(Array.from({ length: SLOTS }, (_, slot) => ownerOf(slot, terms)));
      expect(placement.successorOf('d'.repeat(16))).toBe(successorOf('d'.repeat(16), terms));
    }
    placement.update([], 1);
    expect(ownersOf(placement)).toEqual(Array(SLOTS).fill(undefined));
  });

  it('is settled once the terms have been the same for a while', () => {
    const placement = new Placement();
    placement.update([A, B], 1_000);
    expect(placement.isStable(1_000 + LIMITS.rebalanceDelayMs - 1)).toBe(false);
    expect(placement.isStable(1_000 + LIMITS.rebalanceDelayMs)).toBe(true);
    placement.update([B, A], 5_000);
    expect(placement.isStable(5_000)).toBe(true);
    // One term replaces another, so their number stays the same.
    placement.update([B, C], 6_000);
    expect(placement.isStable(6_000 + LIMITS.rebalanceDelayMs - 1)).toBe(false);
    placement.update([C, B], 6_000 + LIMITS.rebalanceDelayMs - 1);
    expect(placement.isStable(6_000 + LIMITS.rebalanceDelayMs)).toBe(true);
    placement.update([B], 20_000);
    expect(placement.isStable(20_000)).toBe(false);
  });

  it('becomes unsettled again when a term comes back', () => {
    const placement = new Placement();
    placement.update([A, B], 0);
    placement.update([A], 100);
    placement.update([A, B], 200);
    expect(placement.isStable(LIMITS.rebalanceDelayMs + 100)).toBe(false);
    expect(placement.isStable(LIMITS.rebalanceDelayMs + 200)).toBe(true);
  });

  it('does not modify the list that it was given', () => {
    const terms = [C, A, B];
    new Placement().update(terms, 0);
    expect(terms).toEqual([C, A, B]);
  });
});

describe('slots may be given', () => {
  it('to terms that serve', () => {
    const terms = living({ [A]: ['p', 'serving'], [B]: ['q', 'leaving'], [C]: ['r', 'isolated'] });
    expect(candidates(terms)).toEqual([A]);
    expect(servingElsewhere(terms, 'q')).toEqual([A]);
    expect(servingElsewhere(terms, 'p')).toEqual([]);
  });

  it('to all terms where none serves, rather than to nobody', () => {
    const terms = living({ [B]: ['q', 'leaving'], [C]: ['r', 'isolated'] });
    expect(candidates(terms)).toEqual([B, C]);
    expect(servingElsewhere(terms, 'q')).toEqual([]);
    expect(candidates(new Map())).toEqual([]);
  });

  it('by a leaving process only to other processes, not to its own other workers', () => {
    const terms = living({ [A]: ['p', 'serving'], [B]: ['p', 'serving'], [C]: ['q', 'serving'] });
    expect(candidates(terms)).toEqual([A, B, C]);
    expect(servingElsewhere(terms, 'p')).toEqual([C]);
  });
});

describe('candidates of a place over several regions', () => {
  const terms = living({ [A]: ['p', 'serving'], [B]: ['q', 'serving'], [C]: ['r', 'leaving'] });
  const at = (regions: Readonly<Record<string, string>>): Map<string, TermRecord> =>
    new Map([...terms].map(([id, term]) => [id, { ...term, region: regions[id] }]));

  it('are the serving terms of the first region that has any', () => {
    const all = at({ [A]: 'eu', [B]: 'us', [C]: 'ap' });
    expect(candidates(all, ['us', 'eu', 'ap'])).toEqual([B]);
    expect(candidates(all, ['eu', 'us', 'ap'])).toEqual([A]);
    expect(candidates(all, ['ap', 'eu', 'us'])).toEqual([A]);
    expect(candidates(at({ [A]: 'eu', [B]: 'eu', [C]: 'us' }), ['us', 'eu'])).toEqual([A, B]);
  });

  it('of a leaving process are the other terms in its region, then those of the next region', () => {
    expect(servingElsewhere(at({ [A]: 'us', [B]: 'us', [C]: 'eu' }), 'p', ['us', 'eu'])).toEqual([B]);
    expect(servingElsewhere(at({ [A]: 'us', [B]: 'eu', [C]: 'eu' }), 'p', ['us', 'eu'])).toEqual([B]);
  });
});
