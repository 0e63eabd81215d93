/** The parts of a mix that have their own names. */
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { Client } from '../../loadtest/clients/client.ts';
import { Picker } from '../../loadtest/clients/picker.ts';
import { namesOf } from '../../loadtest/names.ts';
import { optionsOf, readFlags } from '../../loadtest/options.ts';
import { poolsOf, sharersOf } from '../../loadtest/pools.ts';
import { share } from '../../loadtest/settings.ts';
import { useFolder } from '../folder.ts';

const folder = useFolder();
const cycle = ['acquire', { hold: 10 }, 'release'];
const stock = { weight: 20, names: 4, popularity: 'uniform', cycle };
const shop = { waitMs: 1_000, rate: 1_000, mix: [{ weight: 80, cycle }, stock] };

function read(workload: object, flags = '') {
  const file = join(folder, 'mine.yaml');
  writeFileSync(file, JSON.stringify({ about: '', ...workload }));
  return optionsOf(readFlags([...flags.split(' ').filter(Boolean), '--workload', file]));
}

test("a private name has one client, and a part's shared names are the same in every process", async () => {
  const pool = fc.record(
    { names: fc.integer({ min: 1, max: 9 }), popularity: fc.constantFrom('own', 'uniform', { zipf: 1 }) },
    { requiredKeys: [] },
  );
  const sizes = fc.record({
    clients: fc.integer({ min: 1, max: 7 }),
    processes: fc.integer({ min: 1, max: 3 }),
  });
  const property = fc.property(fc.array(pool, { minLength: 1, maxLength: 3 }), sizes, (pools, size) => {
    const mix = pools.map((own) => ({ weight: 1, cycle, ...own }));
    const { settings } = read({ names: 5, clients: size.clients, mix }, `--processes ${size.processes}`);
    const users = new Map<string, string>();
    const shared = mix.map(() => new Set<string>());
    for (const one of share(settings, size.processes)) {
      const names = namesOf(one, one.names);
      for (const [i, found] of poolsOf(one).entries()) {
        const picker = new Picker(found, one.clients * sharersOf(one));
        for (let n = 0; n < one.clients; n++) {
          const client = new Client(
            (one.areNamesShared ? one.process * one.clients : 0) + n,
            0,
            found.parts[0],
          );
          const user = found.popularity === 'own' ? `${i} ${one.process} ${n}` : `${i}`;
          for (let pick = 0; pick < 20; pick++) {
            const name = names.nameOf(picker.pick(client, 1)[0]);
            expect(users.get(name) ?? user).toBe(user);
            users.set(name, user);
            if (found.popularity !== 'own') shared[one.workload.parts.indexOf(found.parts[0])].add(name);
          }
        }
      }
    }
    for (const [i, { names = 5 }] of pools.entries()) expect(shared[i].size).toBeLessThanOrEqual(names);
  });
  await fc.assert(property, { numRuns: 60, seed: 1 });
});

test.each<[object, string, object]>([
  [shop, '', { acquiresPerOp: 0.025, holdMs: 10, roundTrips: 1, permits: 1, part: 2 }],
  [shop, '--processes 2 --hold 7', { acquiresPerOp: 0.025, holdMs: 7 }],
  [{ waitMs: 1, names: 2, popularity: { zipf: 1 }, cycle }, '', { acquiresPerOp: 1 / 3 }],
  [{ waitMs: 1, names: 2, popularity: 'uniform', cycle }, '--processes 2', { acquiresPerOp: 0.25 }],
  [{ ...shop, mode: 'semaphore', limit: 3 }, '', { permits: 3 }],
])('the hottest lock of %j with "%s"', (workload, flags, lock) => {
  const close = Object.entries(lock).map(([field, value]) => [field, expect.closeTo(value, 6)]);
  expect(read(workload, flags).demand.hottest).toMatchObject(Object.fromEntries(close));
});

test.each([
  { waitMs: 1, cycle },
  { ...shop, waitMs: 0 },
  { ...shop, mode: 'shared' },
])('nobody waits for a turn in %j', (workload) => expect(read(workload).demand.hottest).toBeUndefined());

test.each<[object, string, string[]]>([
  [shop, '--processes 3', []],
  [shop, '--rate 4100', ['allows at most 4,000 ops/s']],
  [{ mix: [stock] }, '--names 5', ['--names has no effect']],
  [{ mix: [{ weight: 1, names: 4, cycle }] }, '', ['"names" of part 1 is raised to 4,096']],
  [shop, `--drivers 2 --start-at ${Math.ceil(Date.now() / 1000) + 3_600}`, ['has its own names']],
])('the warnings of case %#', (workload, flags, warnings) => {
  expect(read(workload, flags).warnings).toEqual(warnings.map((text) => expect.stringContaining(text)));
});

test.each<[object, string, RegExp]>([
  [{ mix: [{ ...stock, names: 0 }] }, '', /mix\[0\]\.names is 0; allowed: a whole number above 0/],
  [{ mix: [{ ...stock, popularity: 'hot' }] }, '', /mix\[0\]\.popularity is "hot"; allowed: own, uniform/],
  [shop, '--names-file names.txt', /--names-file is for workloads whose parts have no "names"/],
])('case %# is rejected', (workload, flags, message) => expect(() => read(workload, flags)).toThrow(message));
