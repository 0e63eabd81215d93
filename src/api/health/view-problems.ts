/** The problems that follow from a process's view of the owners, gateways and slots. */
import type { Cluster, ClusterProblem, Process } from '../../protocol/responses.ts';
import { CLUSTER, counted, problem } from './problems.ts';

export type View = Omit<Cluster, 'problems'>;

/** What `/v1/cluster` doesn't show. */
export interface SlotCounts {
  /** The slots whose owner's term has ended. */
  readonly orphaned: number;
  /** Those that a paused move has yet to move. */
  readonly paused: number;
}

export function problemsIn(view: View, counts: SlotCounts): ClusterProblem[] {
  const { processes, lost, gateways, process: self } = view;
  return [
    ...ofSlots(view, counts),
    ...lost.map(({ address, at }) =>
      problem(
        'owner_lost',
        address,
        `The process at ${address} vanished at ${at} without a clean stop. Read its log, and restart it.`,
      ),
    ),
    // An unreadable shard may still list a lost process.
    ...processes.filter(({ id }) => !lost.some((one) => one.id === id)).flatMap((one) => ofOwner(one, view)),
    ...gateways
      .filter(({ state }) => state === 'unreachable')
      .map(({ address }) =>
        problem(
          'gateway_unreachable',
          address,
          `The gateway at ${address} has no link to ${self.address}. If this lasts, run holdfast doctor there.`,
        ),
      ),
  ];
}

function ofOwner({ id, address, link = 'up', linkDetail }: Process, view: View): ClusterProblem[] {
  const state = view.pending.states[id];
  if (state === 'leaving')
    return [
      problem('owner_leaving', address, `The process at ${address} is stopping. Let it hand its slots over.`),
    ];
  if (state === 'isolated') {
    const message = `The process at ${address} has yielded its slots, because its links or shards fail. Run holdfast doctor there.`;
    return [problem('owner_isolated', address, message)];
  }
  // Without a detail, the first attempt to connect has no result yet.
  if (link === 'up' || linkDetail === undefined) return [];
  const message = `${view.process.address} cannot reach the process at ${address}: ${linkDetail}. Check that it runs, and run holdfast doctor on both.`;
  return [problem('owner_unreachable', address, message)];
}

function ofSlots({ slots, shards, unowned }: View, { orphaned, paused }: SlotCounts): ClusterProblem[] {
  const found = Array.from(
    Map.groupBy(unowned, ({ shard = CLUSTER }) => shard),
    ([subject, groups]) => {
      const seconds = Math.floor(Math.max(...groups.map(({ forMs }) => forMs)) / 1_000);
      const causes = groups.map(({ detail }) => detail).join('; ');
      const message = `No owner for ${seconds} s: requests for ${counted(slotsOf(groups), 'slot')} fail. Cause: ${causes}. See "Slots without an owner" in docs/operating/cluster.md.`;
      return problem('slots_unowned', subject, message);
    },
  );
  // `unowned` lists slots only once a failover should be over.
  const recent = orphaned - slotsOf(unowned);
  const changing = slots - slotsOf(shards);
  if (recent > 0) {
    const message = `Failover of ${counted(recent, 'slot')}: requests for their locks wait. Check again in a few seconds.`;
    found.push(problem('slots_in_failover', CLUSTER, message));
  } else if (changing > 0 && unowned.length === 0) {
    // Every move and handover leaves slots without an owner for a moment.
    const message = `Changing owners: ${counted(changing, 'slot')}. Requests for their locks wait. Check again in a few seconds.`;
    found.push(problem('slots_changing_owner', CLUSTER, message));
  }
  if (paused > 0) {
    const message = `The move of ${counted(paused, 'slot')} is paused. Continue it with holdfast shards resume.`;
    found.push(problem('move_paused', CLUSTER, message));
  }
  return found;
}

function slotsOf(all: readonly { readonly slots: number }[]): number {
  return all.reduce((sum, { slots }) => sum + slots, 0);
}
