import { expect, test } from 'vitest';
import { Random } from '../../../../harness/random.ts';
import { TEST_SEED } from '../../../../harness/seed.ts';
import { WALKED_WAITERS_MAX } from '../../../../src/lock/queue.ts';
import { type OpWords, SlotRig } from '../../slot-rig.ts';
import { durableState } from '../../slot-state.ts';

const CLIENTS = 4 * WALKED_WAITERS_MAX;
const FIRINGS = 1_000;

const CLAIMS: Record<string, (random: Random) => Partial<OpWords>> = {
  'readers and writers': (random) => ({ mode: random.chance(0.95) ? 'shared' : 'exclusive' }),
  permits: (random) => ({ mode: 'semaphore', limit: 200, permits: random.pick([0, 2, 3, 150]) }),
  firings: (random) => ({ firing: `${random.below(FIRINGS)}` }),
};

/** Keeps the rig's lock from getting an index, so that its queue is walked. */
function withoutIndexes(rig: SlotRig): void {
  for (const contendedLock of rig.slot.extras.contendedLocks.values().take(1))
    Object.defineProperty(contendedLock, 'queueIndex', { get: () => undefined, set() {} });
}

/** Waiters for a firing that has succeeded are dismissed in any order. A grant names its fencing token. */
const takeNotifications = (rig: SlotRig) =>
  rig.notifications.splice(0).sort((a, b) => Number(a.of) - Number(b.of));

test.each(Object.keys(CLAIMS))('a long queue of %s is decided as without its index', (claims) => {
  const random = new Random(TEST_SEED).fork(claims);
  const [indexed, walked] = [new SlotRig(), new SlotRig()];
  let tokens = 0;
  const newClient = (): OpWords => ({
    ...{ kind: 'acquire', name: 'lock', token: `uuid:${++tokens}`, attempt: tokens, waitMs: 60_000 },
    ...CLAIMS[claims](random),
  });
  const clients = Array.from({ length: CLIENTS }, newClient);
  const draw = (i: number): OpWords => {
    const { name, token, attempt, firing } = clients[i];
    const who = { name, token: token!, attempt: attempt! };
    const what = random.pick(['wait', 'wait', 'try', 'silent', 'detach', 'detach', 'release', 'skip']);
    if (what === 'wait') return clients[i];
    if (what === 'try') return { ...clients[i], waitMs: 0 };
    if (what === 'silent' || what === 'detach') return { kind: 'cancel', ...who, flags: [what] };
    if (what === 'skip' && firing !== undefined && random.chance(0.2))
      return { kind: 'jobSkip', name, firing };
    clients[i] = newClient();
    return {
      kind: 'release',
      ...who,
      flags: firing !== undefined && random.chance(0.5) ? ['succeeded'] : [],
    };
  };
  let indexedOps = 0;
  for (let step = 0; step < 1_500; step++) {
    const op = step % 500 < CLIENTS ? clients[step % 500] : draw(random.below(CLIENTS));
    if (step % 1_000 === 700) for (const rig of [indexed, walked]) rig.takeOver();
    withoutIndexes(walked);
    const [got, expected] = [indexed, walked].map((rig) => [rig.run(op), takeNotifications(rig)]);
    expect(got, `step ${step}`).toEqual(expected);
    if (indexed.slot.extras.contendedLocks.values().next().value?.queueIndex !== undefined) indexedOps++;
  }
  expect(durableState(indexed.slot)).toEqual(durableState(walked.slot));
  expect(indexedOps).toBeGreaterThan(200);
});
