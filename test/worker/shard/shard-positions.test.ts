import { setImmediate as turn } from 'node:timers/promises';
import { expect, test } from 'vitest';
import { LIMITS } from '../../../src/platform/limits.ts';
import type { ShardPosition } from '../../../src/storage/slots/positions.ts';
import { ShardPositions } from '../../../src/worker/shard/shard-positions.ts';
import { SteppedClock } from '../../api/rig/stepped-clock.ts';

test('a position that arrives after the timeout is no evidence of a restore', async () => {
  const clock = new SteppedClock(0);
  let respond!: (position: ShardPosition) => void;
  const files = {
    read: () => new Promise<ShardPosition>((resolve) => (respond = resolve)),
    write: async () => {},
  };
  const reading = new ShardPositions([], files, clock, () => 'id').read('s0', 'id');
  clock.advance(LIMITS.positionReadMs);
  const positions = await reading;
  respond({ id: 'id', restores: 0, revision: 9 });
  await turn();
  expect(positions).toEqual([]);
});
