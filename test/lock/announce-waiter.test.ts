/** The event `contended` for locks with many holders. The reference model covers those with few. */
import * as fc from 'fast-check';
import { expect, it } from 'vitest';
import { ALWAYS_TOLD_HOLDERS_MAX } from '../../src/lock/queue.ts';
import { REPEAT_AFTER_MS } from '../../src/lock/table/many-holders/holder-notices.ts';
import type { OpWords } from './op-words.ts';
import { SlotRig } from './slot-rig.ts';

const range = (length: number): number[] => Array.from({ length }, (_, i) => i + 1);

/** A shared lock. Each reader has the socket with its number, unless `more` names another. */
class Readers {
  readonly rig = new SlotRig();

  constructor(count: number, more: Partial<OpWords> = {}) {
    for (const i of range(count)) this.run('acquire', i, more);
  }

  run(kind: OpWords['kind'], i: number, more: Partial<OpWords> = {}): number {
    const words = { name: 'n', token: `uuid:${i}`, mode: 'shared', flags: ['events'], origin: i } as const;
    return this.rig.run({ kind, ...words, ...more }).status;
  }

  /** A writer waits, and gives up. Returns the sockets that are told. */
  wait(): number[] {
    const told: number[] = [];
    this.rig.observer.contended = (_slot, _row, { origin }) => void told.push(origin);
    this.rig.run({ kind: 'acquire', name: 'n', token: 'writer', waitMs: 1_000 });
    this.rig.run({ kind: 'cancel', name: 'n', token: 'writer' });
    return told.splice(0);
  }
}

it.each([1, ALWAYS_TOLD_HOLDERS_MAX])('tells each waiter to the last %i of many holders', (count) => {
  const lock = new Readers(50);
  lock.wait();
  for (const i of range(50).slice(count)) lock.run('release', i);
  for (let i = 0; i < 3; i++) expect(lock.wait()).toEqual(range(count));
});

it('tells many holders of the first waiter, of a later one, and then of every nth', () => {
  const lock = new Readers(50);
  expect([lock.wait(), lock.wait()]).toEqual([range(50), []]);
  lock.rig.now += REPEAT_AFTER_MS;
  expect(lock.wait()).toEqual(range(50));
  lock.rig.now += REPEAT_AFTER_MS;
  expect(range(46).flatMap(() => lock.wait())).toEqual([]);
  expect([lock.wait(), lock.wait()]).toEqual([range(50), []]);
});

it('sends one event per socket, and tells the sockets of different processes apart', () => {
  const lock = new Readers(50, { origin: 7 });
  for (const i of range(4))
    lock.run('acquire', 50 + i, { origin: 7, connection: 1 + (i % 2), flags: ['events', 'forwarded'] });
  expect(lock.wait()).toEqual([7, 7, 7]);
});

it('tells a holder that was granted from the queue', () => {
  const lock = new Readers(50);
  lock.run('acquire', 51, { mode: 'exclusive', waitMs: 1_000 });
  lock.run('acquire', 52, { waitMs: 1_000 });
  lock.run('release', 51);
  expect(lock.wait()).toEqual([52]);
});

it.each(['handOver', 'takeOver'] as const)('tells the holders that renew after %s', (change) => {
  const lock = new Readers(50);
  lock.rig.trip();
  lock.wait();
  lock.rig[change]();
  lock.wait();
  lock.run('renew', 3);
  expect(lock.wait()).toEqual([3]);
});

it('tells every new listener of the next waiter, and nobody who has left', async () => {
  const step = fc.record({
    kind: fc.constantFrom('acquire', 'renew', 'release', 'wait'),
    reader: fc.integer({ min: 1, max: 40 }),
    origin: fc.integer({ min: 1, max: 60 }),
    ms: fc.nat(REPEAT_AFTER_MS),
  });
  await fc.assert(
    fc.property(fc.nat(30), fc.array(step, { maxLength: 150, size: 'max' }), (count, steps) => {
      const lock = new Readers(count);
      // Keeps the writer waiting.
      lock.run('acquire', 99, { flags: [] });
      const sockets = new Map(range(count).map((i) => [i, i]));
      const untold = new Map(sockets);
      let allowed = 2 * count;
      for (const { kind, reader, origin, ms } of steps) {
        lock.rig.now += ms;
        if (kind === 'wait') {
          const told = lock.wait();
          expect(told).toEqual(expect.arrayContaining([...untold.values()]));
          expect([...sockets.values()]).toEqual(expect.arrayContaining(told));
          untold.clear();
          allowed += sockets.size < ALWAYS_TOLD_HOLDERS_MAX ? 2 * sockets.size : 1 - told.length;
          expect(allowed).toBeGreaterThanOrEqual(0);
        } else if (lock.run(kind, reader, { origin }) <= 201) {
          for (const map of [sockets, untold]) map.set(reader, origin);
          allowed += 2;
        } else for (const map of [sockets, untold]) map.delete(reader);
      }
    }),
  );
});
