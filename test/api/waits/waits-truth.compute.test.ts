/** Whatever the worker and the link do, each wait gets exactly one final response, which is correct. */
import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { OpFlag } from '../../../src/platform/op.ts';
import { TruthWorker } from './waits-worker.ts';
import { StandingRig, type RecordingClient } from './waits-rig.ts';

const WAIT_MS = 4_000;

interface Run {
  readonly rig: StandingRig;
  readonly worker: TruthWorker;
  readonly client: RecordingClient;
  isLeft: boolean;
  /** The true state at the time of the final response. */
  truth: string | undefined;
}

/** The possible steps, by number. Deliveries are the most frequent. */
const STEPS: readonly ((run: Run, random: number) => void)[] = [
  ({ worker }) => worker.arrive(false),
  ({ worker }) => worker.arrive(false),
  ({ worker }) => worker.arrive(true),
  ({ worker }) => worker.deliver(),
  ({ worker }) => worker.deliver(),
  ({ worker }) => worker.deliver(),
  ({ worker }) => worker.free(),
  ({ worker }) => worker.timeOut(),
  ({ worker }) => worker.move(),
  ({ worker }) => worker.giveUp(),
  ({ worker }, random) => worker.reject(random % 2 === 0 ? 'moving' : 'shard_unavailable'),
  ({ worker }, random) => worker.cut(() => random % 3 === 0, random % 2 === 0),
  ({ rig }, random) => rig.pass(20 * (1 + (random % 10))),
  ({ rig }, random) => rig.pass(20 * (1 + (random % 3))),
  ({ client }, random) => {
    if (random % 4 === 0) client.handle!.cancel();
  },
  ({ client }, random) => {
    if (client.words.length > 0) client.handle!.setSilent!(random % 2 === 0);
  },
  (run, random) => {
    if (random % 16 !== 0) return;
    run.isLeft = true;
    run.client.handle!.leave();
  },
  ({ rig }, random) => {
    if (random % 16 === 0) rig.waits.drain();
  },
];

/** Ends the run: nothing more is lost, and the time of the wait passes. */
function settle(run: Run): void {
  const { rig, worker } = run;
  for (let i = 0; i < 800 && rig.waits.size > 0; i++) {
    for (let k = 0; k < 4; k++) {
      worker.arrive(false);
      worker.deliver();
      observe(run);
    }
    worker.timeOut();
    rig.pass(20);
    observe(run);
  }
}

function observe(run: Run): void {
  if (run.client.finals.length > 0) run.truth ??= run.worker.state;
}

test('every wait gets exactly one final response, and that response is true', async () => {
  const words = new Map<string, number>();
  await fc.assert(
    fc.property(
      fc.array(fc.tuple(fc.nat(STEPS.length - 1), fc.nat(47)), { maxLength: 80, size: 'max' }),
      fc.boolean(),
      (steps, isMade) => {
        const rig = new StandingRig();
        const worker = new TruthWorker(rig);
        const client = rig.wait(WAIT_MS, { flags: isMade ? OpFlag.madeToken : 0 });
        const run: Run = { rig, worker, client, isLeft: false, truth: undefined };
        for (const [step, random] of steps) {
          STEPS[step](run, random);
          observe(run);
        }
        const wordsBefore = client.finals.length;
        settle(run);
        check(run, wordsBefore);
        const word = client.finals[0] ?? 'none';
        words.set(word, (words.get(word) ?? 0) + 1);
      },
    ),
    { numRuns: Number(process.env['STANDING_RUNS'] ?? 4_000) },
  );
  // Make sure that the runs cover all outcomes.
  for (const word of [
    'final 201',
    'final 409 wait_timeout',
    'final 409 cancelled',
    'rejected cancelled',
    'rejected draining',
    'rejected outcome_unknown',
    'none',
  ]) {
    expect(words.get(word), word).toBeGreaterThan(0);
  }
});

function check({ rig, worker, client, isLeft, truth }: Run, wordsBefore: number): void {
  const { finals } = client;
  expect([rig.waits.size, rig.connections.open]).toEqual([0, 0]);
  if (isLeft) expect(finals.length).toBeLessThanOrEqual(1);
  else expect(finals).toHaveLength(1);
  expect(finals.length).toBeGreaterThanOrEqual(wordsBefore);
  if (finals.length === 0 || finals[0].endsWith('outcome_unknown')) return;
  if (finals[0] === 'final 201') expect(truth).toBe('held');
  // A wait that was not granted by now must never be granted: nobody would know about the claim.
  else
    expect([finals[0], truth, worker.state]).toEqual([
      finals[0],
      expect.not.stringMatching('held'),
      expect.not.stringMatching('held'),
    ]);
}
