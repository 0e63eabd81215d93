import * as fc from 'fast-check';
import { expect, it } from 'vitest';
import { encodeTermRecord, termKey } from '../../../../src/storage/slots/records.ts';
import type { ShardStore } from '../../../../src/storage/store.ts';
import {
  NO_TERMS,
  readTermChanges,
  withChanges,
  readTerms,
} from '../../../../src/worker/shard/view/term-changes.ts';
import { ModelStore } from '../../../sim/world/model-store.ts';
import { Random } from '../../../../harness/random.ts';
import { Scheduler } from '../../../sim/world/scheduler.ts';
import { setLimits } from '../../rig.ts';

const TERM = { process: 'p', address: 'p:1', version: 'test', lane: 0, born: 0, state: 'serving' } as const;

function scene() {
  const data = new ModelStore(new Scheduler(new Random(1)), new Random(1), 's0');
  const store = { changedAfter: async (...query) => data.changedAfter(...query) } as ShardStore;
  const put = (key: string) =>
    data.txn(
      { compares: [], changes: [{ put: key, value: encodeTermRecord({ ...TERM, seq: data.revision }) }] },
      'test',
    );
  const end = (id: string) => data.txn({ compares: [], changes: [{ delete: termKey(id) }] }, 'test');
  return { data, store, put, end };
}

it('equals a complete read, for the reader and for a worker that misses some of the changes', async () => {
  setLimits({ changedTermsMax: 3 });
  const action = fc.constantFrom('write', 'write', 'end', 'read', 'read and send', 'receiver reads');
  const steps = fc.array(fc.tuple(action, fc.constantFrom(...'abcde')), { minLength: 40, maxLength: 80 });
  const property = fc.property(steps, async (all) => {
    const { store, put, end } = scene();
    let [ofReader, ofReceiver] = [NO_TERMS, NO_TERMS];
    for (const [step, id] of all) {
      if (step === 'write') put(termKey(id));
      else if (step === 'end') end(id);
      else if (step === 'receiver reads') ofReceiver = await readTerms(store);
      else {
        const expected = await readTerms(store);
        const { terms, changes } = await readTermChanges(store, ofReader);
        ofReader = terms;
        expect(terms).toEqual(expected);
        expect([...terms.living.keys()]).toEqual([...expected.living.keys()]);
        if (step === 'read') continue;
        ofReceiver = withChanges(ofReceiver, changes) ?? expected;
        expect(ofReceiver).toEqual(expected);
      }
    }
  });
  await fc.assert(property, { numRuns: 200 });
});

it('fetches only the written terms, and the newest known one', async () => {
  const { store, put } = scene();
  for (const id of 'abcde') put(termKey(id));
  const known = await readTerms(store);
  expect((await readTermChanges(store, known)).terms.living).toBe(known.living);
  put(termKey('b'));
  expect((await readTermChanges(store, known)).changes.written.map(({ id }) => id)).toEqual(['b', 'e']);
});

it('shows the terms of an older copy whose revision is higher', async () => {
  const { data, store, put } = scene();
  for (const id of 'ab') put(termKey(id));
  const restore = data.snapshot();
  put(termKey('a'));
  const known = await readTerms(store);
  restore();
  for (const key of ['other', 'other', termKey('b')]) put(key);
  expect((await readTermChanges(store, known)).terms).toEqual(await readTerms(store));
});
