/** Properties of whole clusters of state machines. HOLDFAST_MEMBERSHIP_SEEDS sets the number of runs of each. */
import { env } from 'node:process';
import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { LIMITS } from '../../../src/platform/limits.ts';
import { expectRecovery, FULL_VIEW, Model, type Process, type Traits } from './model.ts';

const numRuns = Number(env.HOLDFAST_MEMBERSHIP_SEEDS ?? 10);
/** The failure timeout, a ping and the samples on both sides. */
const DECIDED_MS = LIMITS.failureTimeoutMsDefault + 600;
const OTHER_KEY = 'the cluster keys differ';

/** @param shape the least number of processes, of up to six, or exactly these */
async function always(
  shape: number | readonly Traits[],
  check: (model: Model, ...all: Process[]) => void,
): Promise<void> {
  const property = fc.property(fc.nat(), (seed) => {
    const model = new Model(seed, typeof shape === 'number' ? shape + (seed % (7 - shape)) : shape);
    check(model, ...model.processes);
    expect(model.wasAlwaysReady).toBe(true);
  });
  await fc.assert(property, { numRuns, endOnFailure: true });
}

const between =
  (a: Process, b: Process, loss = 1): Model['link'] =>
  (...ends) =>
    ends.includes(a) && ends.includes(b) ? loss : 0;
const around =
  (a: Process, fault: number | string = 1): Model['link'] =>
  (...ends) =>
    ends.includes(a) ? fault : 0;

/** Whether the process has ever yielded, been cut off, or been suspected in a way that it can't rebut. */
function wasDisturbed({ yields, cutOffs, suspectedAs }: Process): boolean {
  return yields + cutOffs > 0 || suspectedAs.has('unresponsive') || suspectedAs.has('lost_shard');
}

function expectDisturbed({ processes }: Model, ...expected: Process[]): void {
  expect(processes.map(wasDisturbed)).toEqual(processes.map((process) => expected.includes(process)));
}

describe('a fault of one process', () => {
  it.each([
    ['nobody reaches it', false, true],
    ['it reaches nobody', true, false],
    ['both directions fail', true, true],
  ])('makes it yield once if %s', (_, isOutCut, isInCut) =>
    always(3, (model, a) => {
      model.link = (from, to) => Number((isOutCut && from === a) || (isInCut && to === a));
      model.run(DECIDED_MS);
      expect([a.hasYielded, a.isReady, a.suspectedAs.has('unresponsive')]).toEqual([true, !isOutCut, false]);
      model.run(15_000);
      // In the model it keeps its slots, as if their handover were stuck.
      expect([a.yields, a.suspectedAs.has('unresponsive')]).toEqual([1, isInCut]);
      expectRecovery(model);
      expectDisturbed(model, a);
    }),
  );

  it('does not wait for an election before it blames a process that reaches no peer and no shard', () =>
    always(3, (model, a) => {
      model.link = (from) => Number(from === a);
      model.isOverdue = () => true;
      model.run(DECIDED_MS + LIMITS.suspectSilenceMs);
      expect(a.suspectedAs).toContain('unresponsive');
      expectRecovery(model);
      expectDisturbed(model, a);
    }));

  it('costs it its slots if it loses 30 % of its packets', () =>
    always(3, (model, a) => {
      model.link = around(a, 0.3);
      model.run(5_000);
      expect(wasDisturbed(a)).toBe(true);
      model.run(30_000);
      expect([a.yields, a.isReady]).toEqual([1, false]);
      expectRecovery(model);
      expectDisturbed(model, a);
    }));

  it('has it evicted and cut off if it has lost only a shard', () =>
    always(2, (model, a) => {
      model.isOverdue = (process, shard) => process === a && shard === 's1';
      model.run(DECIDED_MS + 200);
      expect([a.decision.cutOff, [...a.suspectedAs]]).toEqual([
        expect.stringContaining('s1'),
        ['lost_shard'],
      ]);
      expectRecovery(model);
      expectDisturbed(model, a);
    }));

  it('has it evicted if it must hand its slots over through a shard that is slow only for it', () =>
    always(3, (model, a) => {
      model.isOverdue = (process) => process === a && model.now % 1_000 < 700;
      model.run(5_000);
      expect([a.hasYielded, [...a.suspectedAs]]).toEqual([true, ['unresponsive']]);
      expectRecovery(model);
      expectDisturbed(model, a);
    }));

  it('has it evicted even if its first failing link has made a healthy process yield', () =>
    always([{}, {}, {}], (model, a, b, c) => {
      model.link = (from, to) => Number(from === a && to === b);
      model.run(DECIDED_MS);
      model.isOverdue = (process) => process === a && model.now % 1_000 < 700;
      model.run(5_000);
      expect([a.hasYielded, b.hasYielded]).toEqual([true, true]);
      const blamed = ({ decision }: Process): string[] => [...decision.suspects.keys()];
      expect([a, b, c].map(blamed)).toEqual([[], [a.id], [a.id]]);
    }));

  it('is tolerated if it loses 2 % of its packets', () =>
    always(2, (model, a) => {
      model.link = around(a, 0.02);
      model.run(30_000);
      expectDisturbed(model);
    }));

  it('makes nobody yield to processes that are frozen', () =>
    always(2, (model, a, ...others) => {
      const frozen = others.slice(model.random.below(others.length));
      for (const process of frozen) process.pausedUntil = model.now + LIMITS.leaseTtlMs;
      model.run(10_000);
      expect([wasDisturbed(a), model.processes.some(({ yields }) => yields > 0)]).toEqual([false, false]);
    }));

  it.each([1_400, 10_000])(
    'is tolerated if it is shorter than a failure timeout of %i ms',
    (failureTimeoutMs) =>
      always([{ failureTimeoutMs }, { failureTimeoutMs }, { failureTimeoutMs }], (model, a) => {
        model.link = around(a);
        model.run(failureTimeoutMs - 200);
        expectRecovery(model);
        expectDisturbed(model);
      }),
  );
});

describe('while slots move', () => {
  it('a process whose responses are often late is not taken for faulty', () =>
    always(3, (model, a) => {
      const isLate = () => model.now % 800 < 600;
      model.link = (_, to) => Number(to === a && isLate());
      model.isOverdue = (process) => process === a && isLate();
      model.areSlotsMoving = true;
      model.run(15_000);
      expectDisturbed(model);
      model.areSlotsMoving = false;
      model.run(15_000);
      expect(a.hasYielded).toBe(true);
    }));

  it('a process that nobody reaches yields as soon as ever', () =>
    always(3, (model, a) => {
      model.areSlotsMoving = true;
      model.link = around(a);
      model.run(DECIDED_MS);
      expect(a.hasYielded).toBe(true);
    }));
});

describe('a broken link', () => {
  it('makes exactly one end yield and send its clients away', () =>
    always(2, (model, a, b) => {
      model.link = between(a, b);
      model.run(DECIDED_MS);
      const loser = a.hasYielded ? a : b;
      expect([loser.hasYielded, loser.isReady]).toEqual([true, false]);
      model.run(20_000);
      expect([loser.yields, loser.cutOffs, [...loser.suspectedAs]]).toEqual([1, 1, ['silent']]);
      expectRecovery(model);
      expectDisturbed(model, loser);
    }));

  it('leaves all ready if it fails in one direction', () =>
    always(2, (model, a, b) => {
      model.link = (from, to) => Number(from === a && to === b);
      model.run(10_000);
      expectDisturbed(model, b);
      expect(b.isReady).toBe(true);
    }));

  it('makes a newcomer yield', () =>
    always(1, (model, a) => {
      const added = join(model);
      model.link = between(a, added);
      model.run(20_000);
      expectDisturbed(model, added);
    }));

  it('moves slots only a few times if it flaps', () =>
    always([{}, {}, {}], (model, a, b) => {
      const periodMs = model.random.between(5_000, 15_000);
      model.link = (from, to) => (model.now % periodMs < 3_000 ? between(a, b)(from, to) : 0);
      model.run(100_000);
      expect(a.yields + b.yields).toBeOneOf([1, 2, 3, 4]);
    }));

  it('in any number leaves serving processes that reach each other, and then nothing changes', () =>
    always(2, (model, ...all) => {
      const share = model.random.pick([0.1, 0.3, 0.6, 1]);
      const pairs = all.flatMap((from) => all.filter((to) => to !== from).map((to) => [from, to]));
      const cut = pairs.filter(() => model.random.chance(share));
      model.link = (from, to) => Number(cut.some(([one, other]) => one === from && other === to));
      model.run(30_000);
      // Processes that see only their own links can all yield before the records show it.
      model.wasAlwaysReady = true;
      const states = (): unknown =>
        all.map(({ yields, hasYielded, isReady }) => [yields, hasYielded, isReady]);
      const settled = states();
      model.run(25_000);
      expect(states()).toEqual(settled);
      expect(all.some(({ hasYielded }) => !hasYielded)).toBe(true);
      expect(cut.filter(([from, to]) => from.isReady && !to.hasYielded).length).toBe(0);
      expectRecovery(model);
    }));
});

describe('trouble that affects everybody', () => {
  it('disturbs nobody if main threads are overloaded', () =>
    always(2, (model, ...all) => {
      const stallMs = model.random.pick([300, 700, 1_300]);
      model.run(30_000, () => {
        for (const process of all)
          if (process.pausedUntil < model.now - 100)
            process.pausedUntil = model.now + model.random.between(0, stallMs);
      });
      expectRecovery(model);
      expectDisturbed(model);
    }));

  it('disturbs nobody if a shard is slow or down, and the processes notice its return at different times', () =>
    always(2, (model, ...all) => {
      const share = model.random.pick([0.5, 0.8, 1]);
      const endsAt = model.now + model.random.between(1_000, 10_000);
      const ends = new Map(all.map((process) => [process, endsAt + model.random.between(0, 900)]));
      model.isOverdue = (process) => model.now < ends.get(process)! && model.now % 1_000 < 1_000 * share;
      model.run(20_000);
      expectDisturbed(model);
    }));

  it('disturbs nobody if each process has lost another shard', () =>
    always([{}, {}, {}], (model, ...all) => {
      model.isOverdue = (process, shard) => shard === `s${all.indexOf(process)}`;
      model.run(10_000);
      expectDisturbed(model);
    }));

  it('changes no report while all is well', () =>
    always(2, (model, ...all) => {
      model.run(10_000);
      expect(all.map(({ decision }) => decision.report.seq)).toEqual(all.map(() => 0));
    }));
});

describe('regions', () => {
  const processes = ['eu', 'eu', 'us', 'us', 'asia'].map((region) => ({
    region,
    places: ['global', region],
  }));
  const isEu = ({ traits }: Process): boolean => traits.region === 'eu';

  it('keep their own place and their clients, whatever fails between them', () =>
    always(processes, (model, ...all) => {
      const losses = all.map(() => all.map(() => model.random.pick([0, 0.3, 1, 1])));
      model.link = (from, to) =>
        from.traits.region === to.traits.region ? 0 : losses[all.indexOf(from)][all.indexOf(to)];
      model.run(20_000);
      for (const { decision, traits, cutOffs } of all)
        expect([decision.yielded.has(traits.region), cutOffs]).toEqual([false, 0]);
    }));

  it('of a place of two learn from a third which of them is separated', () =>
    always(
      [
        { region: 'eu', places: ['west'] },
        { region: 'us', places: ['west'] },
        { region: 'asia', places: ['east'] },
      ],
      (model, a) => {
        model.link = around(a);
        model.run(15_000);
        expectDisturbed(model, a);
      },
    ));

  it('give up a shared place after a long separation from most of its processes', () =>
    always(processes, (model, a, b) => {
      model.link = (from, to) => Number(isEu(from) !== isEu(to));
      model.run(LIMITS.isolatedAfterMs - 500);
      expectDisturbed(model);
      model.run(2 * DECIDED_MS);
      expectDisturbed(model, a, b);
      expect([...a.decision.yielded.keys()]).toEqual(['global']);
    }));
});

describe('a gateway', () => {
  const processes = [{ isGateway: true }, { isGateway: true }, {}, {}, {}];

  it.each(['one', 'every'])('is cut off if it alone misses %s owner', (which) =>
    always(processes, (model, gateway, _, owner) => {
      model.link = which === 'one' ? between(gateway, owner) : around(gateway);
      model.run(4_500);
      expect([gateway.isReady, gateway.hasYielded, owner.suspectedAs.size]).toEqual([false, false, 0]);
      expectRecovery(model);
      expectDisturbed(model, gateway);
    }),
  );

  const STALE_VIEWS = [
    { ...FULL_VIEW, lostShard: 's1' },
    { ...FULL_VIEW, unowned: 'lasting' },
  ] as const;

  it.each(STALE_VIEWS)('is cut off while it alone has the view %j', (view) =>
    always(processes, (model, gateway) => {
      gateway.view = view;
      model.run(LIMITS.staleViewMs + 500);
      expect(gateway.isReady).toBe(false);
      gateway.view = FULL_VIEW;
      model.run(LIMITS.healthSampleMs);
      expect(gateway.isReady).toBe(true);
      expectDisturbed(model, gateway);
    }),
  );

  it.each(STALE_VIEWS)('stays ready if all have the view %j, and the owners recover first', (view) =>
    always(processes, (model) => {
      for (const process of model.processes) process.view = view;
      model.run(2 * LIMITS.staleViewMs);
      for (const owner of model.owners) owner.view = FULL_VIEW;
      model.run(2 * LIMITS.followMs);
      expectDisturbed(model);
    }),
  );

  it('stays ready if all gateways miss the same owner', () =>
    always(processes, (model, _one, _other, owner) => {
      model.link = (from, to) => Number(from.traits.isGateway === true && to === owner);
      model.run(15_000);
      expectDisturbed(model);
    }));

  it('stays ready while an owner is frozen', () =>
    always(processes, (model, _one, _other, owner) => {
      owner.pausedUntil = Infinity;
      model.run(15_000);
      expectDisturbed(model, owner);
    }));
});

function join(model: Model): Process {
  const added = Object.assign(model.add(), { ownsSlots: false, hasStarted: false });
  added.member = added.record();
  return added;
}

describe('a new process', () => {
  it.each([
    [OTHER_KEY, /the cluster keys differ$/],
    [`${OTHER_KEY}, or a proxy between the two processes terminates TLS`, /terminates TLS$/],
    ['without a cluster key only loopback addresses are accepted', /has no cluster key$/],
    ['without a cluster key this process connects only to loopback addresses', /has no cluster key$/],
    ['it has version 2 of the peer protocol, this process has version 3', /versions .* differ$/],
  ])('yields at once, and says why: %s', (fault, reason) => {
    const model = new Model(1, 1);
    const added = [join(model), join(model)];
    model.link = around(model.processes[0], fault);
    model.run(100);
    expect([added[0].hasYielded, added[0].decision.cutOff]).toEqual([true, expect.stringMatching(reason)]);
    model.run(20_000);
    expectDisturbed(model, ...added);
    expectRecovery(model);
  });

  it.each([
    ['no response', false],
    ['connect ECONNREFUSED 10.0.0.1:1', true],
  ])(
    'whose link to the only owner fails with "%s" lets requests wait for a takeover: %s',
    (fault, isReady) => {
      const model = new Model(1, 1);
      const added = join(model);
      model.processes[0].pausedUntil = Infinity;
      model.link = around(added, fault);
      model.run(100);
      expect(added.isReady).toBe(isReady);
      model.run(LIMITS.isolatedAfterMs + DECIDED_MS);
      expect(added.decision.cutOff).toMatch(/the connections fail$/);
    },
  );
});
