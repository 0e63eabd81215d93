/**
 * The front of a simulated process. It uses the real routing, collector,
 * connections, links and reachability, connected as in src/api/front.ts. The model
 * network replaces the sockets of uWebSockets.
 */
import { Collector } from '../../src/worker/pool/collector.ts';
import { Routing } from '../../src/cluster/routing/routing.ts';
import type { Clock, Timer } from '../../src/platform/clock.ts';
import { type Restriction, CLOSING, DRAINING } from '../../src/api/admission/admission.ts';
import { Connections } from '../../src/api/connections.ts';
import { createCoordinators } from '../../src/api/multi-step/coordinators.ts';
import { SlotDemand } from '../../src/api/slot-demand.ts';
import { InboundPeers, type PeerContext, PeerSocket } from '../../src/api/sockets/peer-socket.ts';
import { dispatchWorkerMessage, type WorkerMessageReceivers } from '../../src/api/worker-messages.ts';
import { type OtherProcess, otherProcesses, ReachabilityByPlace } from '../../src/api/health/reachability.ts';
import { Buffers } from '../../src/worker/channel/buffers.ts';
import type { WorkerMessage } from '../../src/worker/channel/messages.ts';
import { LIMITS } from '../../src/platform/limits.ts';
import { SilentProcesses } from '../../src/api/health/silent-processes.ts';
import { Suspects } from '../../src/api/health/suspects.ts';
import type { EvictionCause } from '../../src/platform/metrics/counters.ts';
import { Peers } from '../../src/cluster/peers/peers.ts';
import type { OpenWire } from '../../src/cluster/peers/wire.ts';
import type { HashKey } from '../../src/storage/slots/hash.ts';
import type { PlaceRegions } from '../../src/storage/slots/places.ts';
import { ClientConnection, type ConnectionHost } from './actors/client-connection.ts';
import { ForwardAudit } from './checks/forward-audit.ts';
import type { Called, CalledWire } from './world/peer-network.ts';
import type { Random } from './world/random.ts';

export interface FrontSettings {
  /** Id of the process. */
  readonly process: string;
  readonly address: string;
  readonly cluster: string;
  readonly hashKey: HashKey;
  readonly slots: number;
  readonly shards: readonly string[];
  /** By shard; undefined: there are no places. */
  readonly places: readonly (PlaceRegions | undefined)[];
  readonly region: string | undefined;
  readonly workers: number;
  readonly requestTimeoutMs: number;
  /** True: the clocks of all processes drift but never jump, so the age of a frame can be checked. */
  readonly honestClocks: boolean;
}

/** What the front needs from its process. */
export interface FrontHost {
  /** Timers run in the front's thread. */
  readonly clock: Clock;
  readonly random: Random;
  readonly open: OpenWire;
  /** Calls `run` at the end of the event-loop turn. */
  defer(run: () => void): void;
  /** Passes a full batch to the thread of a worker. */
  submit(worker: number, buffer: ArrayBuffer, length: number, seen: number, taken: () => void): void;
  /** The connection is closed. */
  gone(connection: number): void;
  want(slots: Uint16Array): void;
  recordTtl(ttlMs: number): void;
  reach(reachable: boolean, place: string | undefined): void;
  silent(processes: readonly string[]): void;
  suspect(suspects: ReadonlyMap<string, EvictionCause>): void;
  /** The end of the last pause. Responses may be late because of a pause, so lateness counts only from here. */
  undisturbedSince(): number;
  note(text: string): void;
  complain(text: string): void;
}

type Coordinated = ReturnType<typeof createCoordinators>;

/** Same values as in src/api/front.ts. */
const WEDGED_MS = 1_000;
const SWEEP_MS = 100;
const CONNECTION_SWEEP_EVERY = 5;
/** The key with which processes authenticate each other. All simulated processes share it. */
const CLUSTER_KEY = Uint8Array.from({ length: 32 }, (_, i) => i);
/** Allows for rounding, and for clocks that drift apart by 500 ppm between two pings. */
const AGE_SLACK_MS = 5;

export class Front implements ConnectionHost {
  readonly connections: Connections;
  readonly audit: ForwardAudit;
  readonly requestTimeoutMs: number;
  readonly honestClocks: boolean;
  restriction: Restriction | undefined;
  /** Counts the sweeps. It shows that the front is not blocked. */
  sweeps = 0;
  private readonly settings: FrontSettings;
  private readonly host: FrontHost;
  private readonly routing: Routing;
  readonly coordinators: Coordinated;
  private readonly buffers = new Buffers();
  private readonly peers: Peers;
  private readonly silent: SilentProcesses;
  private readonly suspects: Suspects;
  private readonly workerMessageReceivers: WorkerMessageReceivers;
  private readonly inbound = new InboundPeers();
  private readonly reachability: ReachabilityByPlace;
  private readonly demand: SlotDemand;
  private readonly clients: ClientConnection[] = [];
  private timer: Timer | undefined;
  /** Age of the frame from another process that is being read. */
  private frameAgeMs = 0;

  constructor(settings: FrontSettings, host: FrontHost) {
    this.settings = settings;
    this.host = host;
    this.requestTimeoutMs = settings.requestTimeoutMs;
    this.honestClocks = settings.honestClocks;
    this.audit = new ForwardAudit((text) => host.complain(text));
    const defer = (run: () => void) => host.defer(run);
    this.connections = new Connections(defer);
    const gate = {
      send: (worker: number, buffer: ArrayBuffer, length: number, seen: number, taken: () => void) =>
        host.submit(worker, buffer, length, seen, taken),
      connectionClosed: (connection: number) => host.gone(connection),
    };
    const { slots, hashKey, shards, process, requestTimeoutMs, workers } = settings;
    const { clock } = host;
    this.routing = new Routing(new Collector(workers, gate, this.buffers, defer), {
      slots,
      hashKey,
      shards,
      requestTimeoutMs,
      process,
      clock,
    });
    this.demand = new SlotDemand(slots, (all) => host.want(all));
    this.routing.onWantedSlots((wanted) => {
      this.demand.update(process, wanted);
      this.peers.setWantedSlots(wanted);
    });
    this.routing.recordTtlsWith((ttlMs) => host.recordTtl(ttlMs));
    this.routing.respondWith(this.connections);
    const { connections } = this;
    this.coordinators = createCoordinators({ connections, routing: this.routing, clock, requestTimeoutMs });
    this.peers = this.links(defer);
    this.workerMessageReceivers = {
      connections,
      buffers: this.buffers,
      routing: this.routing,
      clock,
      termsChanged: () => this.peers.update(this.otherProcesses()),
      shardState: (_, { shard, up }) => this.routing.shardDown(shard, !up),
    };
    this.silent = new SilentProcesses((processes) => host.silent(processes));
    this.suspects = new Suspects(settings.address, (suspects) => host.suspect(suspects));
    this.peers.onVacated = () => this.suspects.update(this.peers.contacts(), this.inbound, this.now());
    const { places, region } = settings;
    const served = places.filter((place) => place === undefined || place.regions.includes(region!));
    this.reachability = new ReachabilityByPlace(
      served.map((place) => place?.name),
      (reachable, place) => {
        host.note(`${process} is ${reachable ? 'reached again' : 'not reached'}`);
        host.reach(reachable, place);
      },
    );
    this.sweepLater();
  }

  now(): number {
    return this.host.clock.now();
  }

  undisturbedSince(): number {
    return this.host.undisturbedSince();
  }

  complain(text: string): void {
    this.host.complain(text);
  }

  forwardedAt(connection: number, id: number): number | undefined {
    return this.audit.forwardedAt(connection, id);
  }

  submit(op: Parameters<Routing['submit']>[0]): void {
    this.routing.submit(op);
  }

  get waits(): Coordinated['waits'] {
    return this.coordinators.waits;
  }

  get ownedSlots(): number {
    return this.routing.ownedCount;
  }

  /** Whether this front knows no owner for some slot. */
  get lacksOwner(): boolean {
    return this.routing.lacksOwner();
  }

  /** Ops of clients without a response so far. */
  get withoutResponse(): readonly string[] {
    return this.clients.flatMap((client) => client.withoutResponse);
  }

  /** Number of forwards without a response so far. */
  get underWay(): number {
    return this.peers.report().reduce((sum, { open }) => sum + open, 0);
  }

  /** A client connects. */
  connect(): ClientConnection {
    const client = new ClientConnection(this);
    this.clients.push(client);
    return client;
  }

  /** Handles a message of a worker. */
  hear(worker: number, message: WorkerMessage): void {
    if (message.kind === 'log' && message.level === 'error') {
      this.complain(`log: ${message.message} ${JSON.stringify(message.fields)}`);
    }
    dispatchWorkerMessage(this.workerMessageReceivers, worker, message);
  }

  /** Another process connects. */
  accept(wire: CalledWire): Called {
    let open = true;
    const close = (reason: string) => {
      if (!open) return;
      open = false;
      wire.close(reason);
      // uWebSockets reports this at once.
      socket.closed();
    };
    const writer = {
      send: (message: Uint8Array) => open && wire.send(message),
      end: (code: number, reason: string) => {
        this.judgeEnd(code, reason);
        close(`${code} ${reason}`);
      },
      cut: () => close('cut'),
      gone: () => void (open = false),
    };
    const socket = new PeerSocket(this.peerContext(), writer, '10.0.0.99');
    return {
      message: (frame, ageMs) => {
        if (!open) return;
        this.frameAgeMs = ageMs;
        socket.message(frame, true);
      },
      closed: () => open && socket.closed(),
    };
  }

  /** After SIGTERM: rejects clients, but still accepts forwards from other processes. */
  rejectClients(): void {
    this.restriction = DRAINING;
    this.waits.drain();
  }

  /** Resolves when no op is open any more, or after `timeoutMs`. */
  async drain(timeoutMs: number): Promise<void> {
    const { clock } = this.host;
    this.restriction = CLOSING;
    this.routing.rejectForwarded();
    const until = clock.now() + timeoutMs;
    while (this.connections.open > 0 && clock.now() < until) {
      await new Promise<void>((resolve) => void clock.after(10, resolve));
    }
    if (this.connections.open === 0) this.routing.drained();
  }

  close(): void {
    this.peers.close();
    this.timer?.cancel();
    this.connections.shutDown();
  }

  private links(defer: (run: () => void) => void): Peers {
    const { random, clock, open, note } = this.host;
    const { process, requestTimeoutMs } = this.settings;
    const routing = this.routing;
    const peers = new Peers({
      identity: this.identity(),
      requestTimeoutMs,
      clock,
      open: this.audit.watch(open),
      routing: {
        forwardDone: (slot) => routing.forwardDone(slot),
        returned: (op, sequence) => {
          this.audit.returned(op);
          routing.returned(op, sequence);
        },
        linkUp: (peer) => routing.linkUp(peer),
      },
      deliver: (connection, source, at, end) => this.connections.deliver(connection, source, at, end),
      defer,
      random: () => random.next(),
      randomBytes: (bytes) => this.randomBytes(bytes),
      log: {
        info: (fields, message) => note(`${process}: ${message} ${JSON.stringify(fields)}`),
        warn: (fields, message) => note(`${process}: ${message} ${JSON.stringify(fields)}`),
      },
    });
    routing.forwardTo({
      forward: (term, op) => {
        const outcome = peers.forward(term, op);
        if (outcome === 'taken') this.audit.took(op, this.now());
        return outcome;
      },
      abandon: (to, slots) => peers.abandon(to, slots),
      endWaitsAndWatches: (to, slots) => peers.endWaitsAndWatches(to, slots),
    });
    return peers;
  }

  private identity(): PeerContext['identity'] {
    const { cluster, process } = this.settings;
    return { cluster, process, key: CLUSTER_KEY };
  }

  private randomBytes(bytes: Uint8Array): void {
    for (let i = 0; i < bytes.length; i++) bytes[i] = this.host.random.below(256);
  }

  private peerContext(): PeerContext {
    const { clock, note } = this.host;
    const { process, slots, requestTimeoutMs, honestClocks } = this.settings;
    const routing = this.routing;
    const { connections, audit } = this;
    return {
      activity: () => '{}',
      connections: {
        get open() {
          return connections.open;
        },
        set open(open) {
          connections.open = open;
        },
        add: (connection) => {
          const number = connections.add(connection);
          audit.peerConnection(number);
          return number;
        },
        remove: (number) => connections.remove(number),
        full: (more) => connections.full(more),
        flushLater: (connection) => connections.flushLater(connection),
      },
      routing: {
        slots,
        connectionClosed: (connection) => routing.connectionClosed(connection),
        submitForwarded: (op, term) => {
          const ageMsMax = Math.min(LIMITS.peerSilenceMs, requestTimeoutMs / 2) + AGE_SLACK_MS;
          audit.offered(op.connection, op.id, this.frameAgeMs, honestClocks ? ageMsMax : Infinity);
          return routing.submitForwarded(op, term);
        },
      },
      clock,
      requestTimeoutMs,
      identity: this.identity(),
      randomBytes: (bytes) => this.randomBytes(bytes),
      peers: this.inbound,
      peerWants: (peer, wanted) => this.demand.update(peer, wanted),
      log: { warn: (fields, message) => note(`${process}: ${message} ${JSON.stringify(fields)}`) },
    };
  }

  /**
   * Processes of one version send valid frames, and every op gets a response. So a
   * connection must not end for either reason.
   */
  private judgeEnd(code: number, reason: string): void {
    const wedged = code === 1011 && this.now() - this.undisturbedSince() > this.requestTimeoutMs + WEDGED_MS;
    if (wedged || code === 1003 || code === 1007 || code === 1009) {
      this.complain(
        `the socket of a peer was ended with ${code}, after a missing response or an invalid frame: ${reason}`,
      );
    }
  }

  private otherProcesses(): OtherProcess[] {
    return otherProcesses(this.routing.map, this.settings.process);
  }

  private sweepLater(): void {
    this.timer = this.host.clock.after(SWEEP_MS, () => {
      const now = this.now();
      this.routing.sweep(now);
      this.peers.sweep(now);
      const heard = this.inbound.heardSince(now - LIMITS.peerSilenceMs);
      const { process, places } = this.settings;
      this.reachability.update(this.routing.map, process, (shard) => places[shard]?.name, heard, now);
      this.silent.update(this.peers.report(), heard, now);
      this.suspects.update(this.peers.contacts(), this.inbound, now);
      if (this.sweeps++ % CONNECTION_SWEEP_EVERY === 0) {
        this.connections.sweep(now, now - this.requestTimeoutMs - WEDGED_MS);
      }
      this.sweepLater();
    });
  }
}
