/** Reads and watches of locks with many holders are charged by the size of their states. */
import { expect, it } from 'vitest';
import { alone, claim, release, SLOT, watch } from '../attached-clients-rig.ts';
import type { WorkerOp } from '../words.ts';

const HOLDERS = 700;
/** What one state costs, at least. */
const STATE_MS = 2;
const GET: WorkerOp = { kind: 'get', slot: SLOT, name: 'lock' };

async function withLargeLocks(names = ['lock']) {
  const { rig, a } = await alone();
  for (const name of names)
    a.send(Array.from({ length: HOLDERS }, (_, i) => claim(`h${i}`, { name, mode: 'shared' })));
  for (const token of ['a', 'b']) await a.ask(claim(token, { name: 'small', mode: 'shared' }));
  return { rig, a };
}

it.each<[string, (i: number) => Partial<WorkerOp>, Partial<WorkerOp>]>([
  ['one connection', () => ({}), { connection: 2 }],
  ['cached reads', () => ({ flags: ['cached'] }), { connection: 2 }],
  ['one HTTP connection', (i) => ({ connection: 10 + i, origin: 7 }), { connection: 2, origin: 8 }],
  ['a client of a peer', () => ({ flags: ['forwarded'], origin: 7 }), { flags: ['forwarded'], origin: 8 }],
  ["a principal's many connections", (i) => ({ connection: 10 + i, principal: 'job' }), { principal: 'ops' }],
])('a flood of %s gets its share, and others still read', async (_, flooder, other) => {
  const { rig, a } = await withLargeLocks();
  const flood: number[] = [];
  for (let ms = 0; ms < 200; ms++) {
    for (let i = 0; i < 2; i++) flood.push(...a.send([{ ...GET, ...flooder(flood.length) }]));
    await rig.run(1);
  }
  const sent = a.send([
    ...Array.from({ length: 5 }, (_, i) => ({ ...GET, ...flooder(flood.length + i) })),
    { ...GET, ...other },
    { ...GET, ...flooder(0), name: 'small' },
  ]);
  await rig.run(50);
  expect(sent.slice(-3).map((id) => a.responses.get(id)!.status)).toEqual([503, 200, 200]);
  const served = flood.filter((id) => a.responses.get(id)!.status === 200).length;
  expect(served * STATE_MS).toBeGreaterThan(100);
  expect(served * STATE_MS).toBeLessThan(200);
  expect(new Set(flood.map((id) => a.responses.get(id)!.code))).toEqual(new Set(['', 'overloaded']));
  await rig.run(200);
  expect(await a.ask({ ...GET, ...flooder(0) })).toMatchObject({ status: 200 });
  rig.checkRun();
});

it('a burst of new watches is admitted like gets', async () => {
  const { rig, a } = await withLargeLocks();
  const ids = a.send(Array.from({ length: 100 }, () => watch()));
  await rig.run(50);
  const rejected = ids.filter((id) => a.responses.get(id)?.code === 'overloaded');
  expect(rejected.length).toBeGreaterThan(50);
  expect(a.events).toHaveLength(ids.length - rejected.length);
  rig.checkRun();
});

it('watchers of large locks skip states and take turns, and all get the last one', async () => {
  const names = ['lock', 'other'];
  const { rig, a } = await withLargeLocks(names);
  const watches = names.map((name) => a.send(Array.from({ length: 10 }, () => watch({ name }))));
  const [small] = a.send([watch({ name: 'small' })]);
  await rig.run(50);
  a.events.length = 0;
  const CHANGES = 40;
  for (let i = 0; i < CHANGES; i++) {
    a.send([
      ...names.map((name) => release(`h${i}`, { name })),
      claim(`s${i}`, { name: 'small', mode: 'shared' }),
    ]);
    a.send([release(`s${i - 1}`, { name: 'small' })]);
    await rig.run(15);
  }
  const statesOf = (id: number) => a.events.filter((event) => event.id === id);
  expect(statesOf(small).length).toBeGreaterThanOrEqual(CHANGES);
  const counts = watches.flat().map((id) => statesOf(id).length);
  expect(Math.min(...counts)).toBeGreaterThanOrEqual(2);
  expect(Math.max(...counts)).toBeLessThan(CHANGES / 4);
  await rig.run(1_000);
  for (const id of watches.flat()) expect(statesOf(id).at(-1)!.places).toHaveLength(HOLDERS - CHANGES);
  rig.checkRun();
});
