/**
 * The upkeep that waits. Nobody has priority here, so nobody starves. There are turns at three levels:
 *
 *   groups       a principal, or without keys an address, however many connections it has
 *   classes      the connections of a group that have lately sent about equally much, so a thousand alike count as one
 *   connections  of a class, each with its flow of upkeep
 *
 * Each turn is worth TURN_OPS. A larger frame is taken whole, and its sender then skips turns (deficit round robin).
 */
import { LIMITS } from '../../../platform/limits.ts';
import { TURN_OPS, type UpkeepFlow, type Waiting } from './flows.ts';

const REQUEST_BYTES = LIMITS.queuedBytesMax / LIMITS.queuedOpsMax;

/** A share would take about 6 s for this many requests, so it can't save a group that has more waiting. */
const SHARE_WAITING_MAX = 32_768;

/** A group, a class or a connection. */
interface TurnTaker {
  /** The ops that are left of its turn. */
  credit: number;
  /** The sum of `weightOf` for all that waits of it. */
  weight: number;
}

/** Its members take turns, in the order of the map. It has no member without waiting requests. */
class Turns<Key, Member extends TurnTaker> implements TurnTaker {
  readonly members = new Map<Key, Member>();
  credit = TURN_OPS;
  weight = 0;

  /** The member whose turn it is. There must be one. */
  next(): Member {
    for (const [key, member] of this.members) {
      if (member.credit > 0) return member;
      this.endTurn(key, member);
    }
    throw new Error('nobody waits');
  }

  /** A loop over `members` meets it again at the end. */
  endTurn(key: Key, member: Member): void {
    member.credit += TURN_OPS;
    this.members.delete(key);
    this.members.set(key, member);
  }
}

class ConnectionClass extends Turns<UpkeepFlow, UpkeepFlow> {}
/** Its classes are keyed by the rank of their connections. */
class Group extends Turns<number, ConnectionClass> {}

/** In requests. Large ones count as several, so that one number bounds both their count and their memory. */
function weightOf({ count, size }: Waiting): number {
  return Math.max(count, Math.ceil(size / REQUEST_BYTES));
}

const heaviestFirst = <T extends TurnTaker>(all: Iterable<T>): T[] =>
  [...all].sort((a, b) => b.weight - a.weight);

export class WaitingUpkeep {
  /** The number of all waiting requests. */
  ops = 0;
  private readonly groups = new Turns<string, Group>();
  /** By group: the ops that were admitted since the last sweep, while room was short. */
  private readonly admitted = new Map<string, number>();

  /** Like every bound on requests, this one is twice as high for upkeep. */
  get isOverfull(): boolean {
    return this.groups.weight > 2 * LIMITS.queuedOpsMax;
  }

  /** Whether the group is light enough for the room that a flood must leave. */
  hasShare(group: string): boolean {
    const waiting = this.groups.members.get(group)?.weight ?? 0;
    return (this.admitted.get(group) ?? 0) < LIMITS.upkeepShareOps && waiting <= SHARE_WAITING_MAX;
  }

  /** The multiple of each bound that the group may fill. */
  headroomOf(group: string): number {
    return this.hasShare(group) ? LIMITS.upkeepHeadroom : LIMITS.upkeepHeadroom - 1;
  }

  /** Whether new requests of the flow may take room without waiting for a turn. */
  isAhead({ group }: UpkeepFlow): boolean {
    return this.ops === 0 || (!this.groups.members.has(group) && this.hasShare(group));
  }

  countAdmitted({ group }: UpkeepFlow, count: number): void {
    this.admitted.set(group, (this.admitted.get(group) ?? 0) + count);
  }

  sweep(): void {
    this.admitted.clear();
  }

  /** Offers each flow its turn, until there is no room. `serve` shifts the flow's first requests, or returns false. */
  takeTurns(serve: (flow: UpkeepFlow) => boolean): void {
    let needsShare = false;
    for (const [key, group] of this.groups.members) {
      while (group.members.size > 0 && (!needsShare || this.hasShare(key))) {
        if (group.credit <= 0) {
          this.groups.endTurn(key, group);
          break;
        }
        if (serve(group.next().next())) continue;
        if (this.hasShare(key)) return;
        // The group keeps its turn. Until it has room, the others beyond their share wait behind it.
        needsShare = true;
      }
    }
  }

  /** Those with the most waiting come first, at each level. */
  all(): UpkeepFlow[] {
    return heaviestFirst(this.groups.members.values())
      .flatMap((group) => heaviestFirst(group.members.values()))
      .flatMap((alike) => heaviestFirst(alike.members.values()));
  }

  add(flow: UpkeepFlow, requests: Waiting): void {
    if (flow.first === undefined) {
      flow.credit = TURN_OPS;
      flow.classRank = flow.rank;
    }
    flow.push(requests);
    this.ops += requests.count;
    this.addWeight(flow, weightOf(requests));
  }

  /** The flow's first requests use up turns at each level. Call this before `shift`, unless they are rejected. */
  charge(flow: UpkeepFlow): void {
    const group = this.groups.members.get(flow.group)!;
    for (const level of [group, group.members.get(flow.classRank)!, flow]) level.credit -= flow.first!.count;
  }

  shift(flow: UpkeepFlow): Waiting {
    const requests = flow.shift();
    this.ops -= requests.count;
    this.addWeight(flow, -weightOf(requests));
    if (flow.first !== undefined && flow.classRank !== flow.rank) this.changeClass(flow);
    return requests;
  }

  private changeClass(flow: UpkeepFlow): void {
    const { weight } = flow;
    const group = this.groups.members.get(flow.group)!;
    addToClass(group, flow, -weight);
    flow.classRank = flow.rank;
    addToClass(group, flow, weight);
  }

  private addWeight(flow: UpkeepFlow, weight: number): void {
    const { groups } = this;
    const group = groups.members.get(flow.group) ?? new Group();
    addToClass(group, flow, weight);
    groups.weight += weight;
    reweigh(groups.members, flow.group, group, weight);
  }
}

function addToClass(group: Group, flow: UpkeepFlow, weight: number): void {
  const alike = group.members.get(flow.classRank) ?? new ConnectionClass();
  reweigh(alike.members, flow, flow, weight);
  reweigh(group.members, flow.classRank, alike, weight);
}

/** A member takes turns for as long as anything of it waits. */
function reweigh<Key, Member extends TurnTaker>(
  members: Map<Key, Member>,
  key: Key,
  member: Member,
  by: number,
): void {
  member.weight += by;
  if (member.weight === 0) members.delete(key);
  else members.set(key, member);
}
