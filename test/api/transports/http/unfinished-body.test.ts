import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { UnfinishedBody } from '../../../../src/api/transports/http/unfinished-body.ts';
import { LIMITS } from '../../../../src/platform/limits.ts';

const MIB = 1024 * 1024;

test('returns the chunks in order, however they are cut', async () => {
  await fc.assert(
    fc.property(fc.array(fc.uint8Array({ maxLength: 3_000, size: 'max' }), { maxLength: 8 }), (chunks) => {
      const body = new UnfinishedBody(() => expect.unreachable());
      for (const chunk of chunks) body.add(chunk);
      expect(body.take().equals(Buffer.concat(chunks))).toBe(true);
    }),
    { numRuns: 30 },
  );
});

test('drops the oldest of the largest bodies at the bound, and none that has left', () => {
  const dropped: string[] = [];
  const bodyOf = (name: string, bytes: number): UnfinishedBody => {
    const body = new UnfinishedBody(() => dropped.push(name));
    body.add(new Uint8Array(bytes));
    return body;
  };
  bodyOf('taken', MIB).take();
  bodyOf('discarded', MIB).discard();
  const bodies = [bodyOf('half 1', MIB / 2), bodyOf('half 2', MIB / 2)];
  for (let i = 1; i < LIMITS.unfinishedBodiesBytesMax / MIB; i++) bodies.push(bodyOf(`large ${i}`, MIB));
  const atTheBound = [...dropped];
  bodies.push(bodyOf('renewal', 20));
  for (const body of bodies) body.discard();
  expect([atTheBound, dropped]).toEqual([[], ['large 1']]);
});

test('the smallest buffers of all sockets fit into the bound', () => {
  let dropped = 0;
  const bodies = Array.from({ length: LIMITS.socketsMax }, () => new UnfinishedBody(() => dropped++));
  for (const body of bodies) body.add(new Uint8Array(1));
  for (const body of bodies) body.discard();
  expect(dropped).toBe(0);
});
