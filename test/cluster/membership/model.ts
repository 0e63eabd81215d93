/** State machines that exchange pings and reports over a model network, in steps of one sample. */
import { expect } from 'vitest';
import type {
  Member,
  PeerSample,
  Place,
  ShardSample,
  ViewSample,
} from '../../../src/cluster/membership/inputs.ts';
import { ALL_WELL, Membership } from '../../../src/cluster/membership/membership.ts';
import type { Report } from '../../../src/cluster/peers/health-report.ts';
import { LIMITS } from '../../../src/platform/limits.ts';
import { resendDelayMs } from '../../sim/world/packet-loss.ts';
import { Random } from '../../../harness/random.ts';
import { StallDetector } from '../../../src/platform/stall-detector.ts';

const STEP_MS = LIMITS.healthSampleMs;
/** How often the processes learn each other's term records. */
const RECORDS_MS = 200;
const SHARDS = ['s0', 's1', 's2'];

export const FULL_VIEW: ViewSample = { lostShard: undefined, unowned: 'none' };

export interface Traits {
  readonly region?: string;
  readonly places?: readonly Place[];
  readonly isGateway?: boolean;
  readonly failureTimeoutMs?: number;
}

export class Process {
  readonly id: string;
  readonly traits: Traits;
  readonly machine: Membership;
  readonly stalls = new StallDetector();
  readonly links = new Map<Process, Link>();
  decision = ALL_WELL;
  /** The record that the others see. */
  member: Member;
  ownsSlots: boolean;
  hasStarted = true;
  view = FULL_VIEW;
  pausedUntil = 0;
  /** How often it has yielded and been cut off, and every cause for which it was suspected. */
  yields = 0;
  cutOffs = 0;
  readonly suspectedAs = new Set<string>();

  constructor(id: string, traits: Traits) {
    this.id = id;
    this.traits = traits;
    this.ownsSlots = !traits.isGateway;
    this.machine = new Membership({ address: id, ...traits }, traits.places ?? [undefined]);
    this.member = this.record();
  }

  get hasYielded(): boolean {
    return this.decision.yielded.size > 0;
  }

  get isReady(): boolean {
    return this.decision.cutOff === undefined;
  }

  get report(): Report | undefined {
    return this.traits.isGateway ? undefined : this.decision.report;
  }

  record(): Member {
    const { id, traits, ownsSlots } = this;
    const places = new Set(traits.isGateway ? [] : (traits.places ?? [undefined]));
    const servingIn = new Set([...places].filter((place) => !this.decision.yielded.has(place)));
    return { ...traits, id, address: id, places, servingIn, isCurrent: true, isLeaving: false, ownsSlots };
  }
}

/** The link that one process has opened to another. */
class Link {
  pings: { readonly sentAt: number; readonly returnsAt: number; isHandled?: true }[] = [];
  pingedAt = -Infinity;
  /** When the acceptor last got a ping, and the opener a response. */
  calledAt = -Infinity;
  heardAt = -Infinity;
  openerReport: Report | undefined;
  acceptorReport: Report | undefined;
}

export class Model {
  readonly random: Random;
  readonly processes: Process[] = [];
  now = 0;
  /** The share of packets that the link from one process to another loses, or why it is rejected. */
  link: (from: Process, to: Process) => number | string = () => 0;
  isOverdue: (process: Process, shard: string) => boolean = () => false;
  /** Whether some process was ready at all times. */
  wasAlwaysReady = true;
  areSlotsMoving = false;

  constructor(seed: number, processes: number | readonly Traits[]) {
    this.random = new Random(seed);
    const all = typeof processes === 'number' ? Array.from({ length: processes }, () => ({})) : processes;
    for (const traits of all) this.add(traits);
    this.run(2_000 + STEP_MS * this.random.below(10));
  }

  get owners(): Process[] {
    return this.processes.filter(({ traits }) => !traits.isGateway);
  }

  add(traits: Traits = {}): Process {
    this.processes.push(new Process(this.random.hex(4), traits));
    return this.processes.at(-1)!;
  }

  run(ms: number, each: () => void = () => {}): void {
    for (const end = this.now + ms; this.now < end;) {
      this.now += STEP_MS;
      each();
      const running = this.processes.filter(({ pausedUntil }) => pausedUntil <= this.now);
      for (const from of this.processes) for (const to of this.owners) if (to !== from) this.ping(from, to);
      for (const process of running) this.step(process);
      if (this.now % RECORDS_MS === 0) for (const process of running) process.member = process.record();
      this.wasAlwaysReady &&= this.owners.some(({ isReady }) => isReady);
    }
  }

  private ping(from: Process, to: Process): void {
    const { now, random } = this;
    const link = from.links.get(to) ?? new Link();
    const loss = this.link(from, to);
    const isOpen = typeof loss === 'number' && loss < 1;
    from.links.set(to, link);
    const isRunning = from.pausedUntil <= now;
    if (
      isRunning &&
      now - link.pingedAt >= (from.traits.isGateway ? LIMITS.gatewayPingMs : LIMITS.peerPingMs)
    ) {
      const delayMs = isOpen ? resendDelayMs(random, loss) + resendDelayMs(random, loss) : 0;
      // A link that is silent for longer is opened again.
      link.pings.push({ sentAt: now, returnsAt: now + Math.min(delayMs, LIMITS.peerSilenceMs) });
      link.pingedAt = now;
    }
    for (const ping of isOpen && to.pausedUntil <= now ? link.pings : []) {
      if (ping.returnsAt > now) break;
      if (!ping.isHandled) Object.assign(link, { calledAt: now, openerReport: from.report });
      ping.isHandled = true;
    }
    if (!isRunning || !link.pings[0]?.isHandled) return;
    link.pings = link.pings.filter(({ isHandled }) => !isHandled);
    Object.assign(link, { heardAt: now, acceptorReport: to.report });
  }

  private step(process: Process): void {
    const { now } = this;
    const { decision: before, hasStarted, view } = process;
    const others = this.owners.filter((other) => other !== process);
    const peers = others.map((other) => this.peerSample(process, other));
    const shards = process.traits.isGateway ? [] : SHARDS.map((name) => this.shardSample(process, name));
    const hasGateways = this.processes.some(
      ({ traits, links }) =>
        traits.isGateway && now - (links.get(process)?.calledAt ?? -Infinity) <= LIMITS.peerSilenceMs,
    );
    process.stalls.tick(now);
    const after = process.machine.step({
      now,
      ranMs: process.stalls.ranMs,
      lagMs: process.stalls.lagMs,
      self: process.member,
      hasStarted,
      peers,
      shards,
      view,
      hasGateways,
      areSlotsMoving: this.areSlotsMoving,
    });
    process.decision = after;
    if (process.hasYielded && before.yielded.size === 0) process.yields++;
    if (!process.isReady && before.cutOff === undefined) process.cutOffs++;
    for (const other of others) {
      const cause = after.suspects.get(other.id);
      if (cause === undefined || cause === before.suspects.get(other.id)) continue;
      other.suspectedAs.add(cause);
      if (other.traits.region === process.traits.region) other.machine.accusedBy(process.id);
    }
  }

  private peerSample(process: Process, peer: Process): PeerSample {
    const { pings, heardAt, acceptorReport: report } = process.links.get(peer)!;
    const inbound = peer.links.get(process);
    const fault = this.link(process, peer);
    const detail = typeof fault === 'string' ? fault : '';
    return {
      member: peer.member,
      link: {
        process: peer.id,
        address: peer.id,
        state: detail === '' ? 'up' : 'waiting',
        detail,
        heardAt,
        pongDueAt: pings[0]?.sentAt ?? Infinity,
        vacated: detail.includes('ECONNREFUSED') ? 'connection_refused' : undefined,
        report,
      },
      inboundAt: inbound?.calledAt ?? -Infinity,
      reports: [report, inbound?.openerReport].filter((one) => one !== undefined),
    };
  }

  private shardSample(process: Process, name: string): ShardSample {
    const isOverdue = this.isOverdue(process, name);
    const isPrompt = !isOverdue && process.decision.probes.includes(name);
    return { name, place: process.traits.places?.at(-1), overdue: [isOverdue], isPrompt };
  }
}

/** Ends all faults, and expects every process to return to normal. */
export function expectRecovery(model: Model): void {
  model.link = () => 0;
  model.isOverdue = () => false;
  model.run(LIMITS.probationMsMax + 6_000);
  for (const { decision } of model.processes) {
    const { yielded, cutOff, suspects, probes } = decision;
    expect([yielded.size, cutOff, suspects.size, probes]).toEqual([0, undefined, 0, []]);
  }
}
