/** Which records outlast their day, in the service and in the fake, over random histories with many keys. */
import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { MemoryFirings } from '../../src/client/testing/memory-firings.ts';
import type { Params } from '../../src/client/transport/call.ts';
import { JobsRig } from './jobs-rig.ts';

const DAY_MS = 86_400_000;

/** The model: after a day, a job has its last 100 firings and its last 1,000 skips. */
function retained(keys: readonly string[]): string[] {
  const last = (kind: string, count: number): string[] =>
    keys.filter((key) => key.startsWith(kind)).slice(-count);
  const kept = new Set([...last('ran', 100), ...last('skipped', 1_000)]);
  return keys.filter((key) => kept.has(key));
}

const skip = (rig: JobsRig, firing: string): string => rig.run({ kind: 'jobSkip', name: 'job', firing }).code;

test('a skip of a future firing outlasts a month of hourly firings', () => {
  const rig = new JobsRig();
  skip(rig, 'new year');
  for (let day = 1; day <= 31; day++) {
    for (let hour = 0; hour < 24; hour++) rig.succeed(`${day} ${hour}`);
    rig.pass(DAY_MS + 1);
  }
  expect(rig.records()).toHaveLength(101);
  expect(rig.succeed('new year')).toBe('already_succeeded');
});

test('a skip with a keep ends with it', () => {
  const rig = new JobsRig();
  rig.run({ kind: 'jobSkip', name: 'job', firing: 'mon', keepMs: 5_000 });
  rig.pass(5_001);
  expect(rig.slot.jobs!.count).toBe(0);
});

test('the records that outlast their day follow the model, also under a new owner', async () => {
  const day = fc.record({
    kind: fc.constantFrom('ran', 'skipped', 'skipped after a failure'),
    count: fc.constantFrom(1, 99, 100, 450, 999),
    owner: fc.constantFrom('stays', 'handOver', 'takeOver'),
  });
  const property = fc.property(fc.array(day, { minLength: 2, maxLength: 5 }), (days) => {
    const rig = new JobsRig();
    const fake = new MemoryFirings();
    const keys: string[] = [];
    for (const { kind, count, owner } of days) {
      for (let i = 0; i < count; i++) {
        const key = `${kind} ${keys.length}`;
        const token = `t${keys.push(key)}`;
        if (kind !== 'skipped') {
          const outcome = kind === 'ran' ? 'succeeded' : 'failed';
          rig.start(token, key);
          rig.end(token, outcome);
          fake.begin(token, { firing: key, keepMs: 0 } as Params);
          fake.end(token, outcome, rig.now);
        }
        if (kind === 'ran') continue;
        skip(rig, key);
        fake.skip(key, rig.now);
      }
      rig.pass(DAY_MS + 1);
      if (owner !== 'stays') rig[owner]();
      const records = rig.records().map((record) => record.split(' succeeded')[0]);
      expect(records.reverse()).toEqual(retained(keys));
    }
    expect(keys.filter((key) => fake.hasSucceeded(key, rig.now))).toEqual(retained(keys));
  });
  await fc.assert(property, { numRuns: 8 });
});
