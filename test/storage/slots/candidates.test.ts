import { describe, expect, it } from 'vitest';
import { candidates, servingElsewhere } from '../../../src/storage/slots/placement/candidates.ts';
import type { TermRecord, TermState } from '../../../src/storage/slots/records.ts';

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
