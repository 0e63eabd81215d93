/**
 * The front of a simulated process: the production core, with checks on what passes through it. The model
 * network replaces the sockets.
 */
import { FrontCore, type FrontCoreSettings, WEDGED_MS } from '../../src/api/wiring/front-core.ts';
import { Outages } from '../../src/cluster/routing/outages.ts';
import { PeerSocket } from '../../src/api/transports/sockets/peer-socket.ts';
import type { WorkerMessage } from '../../src/worker/channel/messages.ts';
import type { Log } from '../../src/platform/log.ts';
import { LIMITS } from '../../src/platform/limits.ts';
import type { OpenWire } from '../../src/cluster/peers/wire.ts';
import type { Callers } from './features/callers.ts';
import { ClientConnection, type ConnectionHost, type OnEvent } from './actors/client-connection.ts';
import { ForwardAudit } from './checks/forward-audit.ts';
import type { Called, CalledWire } from './world/peer-network.ts';
import type { Random } from '../../harness/random.ts';

export interface FrontSettings extends Omit<FrontCoreSettings, 'transport' | 'outages' | 'log'> {
  readonly cluster: string;
  readonly callers: Callers;
  /** True: the clocks of all processes drift but never jump, so the age of a frame can be checked. */
  readonly honestClocks: boolean;
  readonly random: Random;
  readonly open: OpenWire;
  /** The end of the last pause. Responses may be late because of a pause, so lateness counts only from here. */
  undisturbedSince(): number;
  note(text: string): void;
  complain(text: string): void;
}

/** The key with which processes authenticate each other. All simulated processes share it. */
const CLUSTER_KEY = Uint8Array.from({ length: 32 }, (_, i) => i);
/** Allows for rounding, and for clocks that drift apart by 500 ppm between two pings. */
const AGE_SLACK_MS = 5;

export class Front implements ConnectionHost {
  readonly core: FrontCore;
  readonly audit: ForwardAudit;
  readonly honestClocks: boolean;
  /** Counts the sweeps. It shows that the front is not blocked. */
  sweeps = 0;
  idsBeginAfter = 0;
  private readonly settings: FrontSettings;
  private readonly clients: ClientConnection[] = [];
  /** Age of the frame from another process that is being read. */
  private frameAgeMs = 0;

  constructor(settings: FrontSettings) {
    const { identity, cluster, random, clock } = settings;
    this.settings = settings;
    this.honestClocks = settings.honestClocks;
    this.audit = new ForwardAudit(settings.complain);
    const write: Log['info'] = (fields, message) => {
      // The core catches exceptions and logs them.
      if ('err' in fields) throw fields.err;
      settings.note(`${identity.id}: ${message} ${JSON.stringify(fields)}`);
    };
    const log = { info: write, warn: write, error: write };
    this.core = new FrontCore({
      ...settings,
      transport: {
        identity: { derivedKey: new Uint8Array(32), cluster, process: identity.id, key: CLUSTER_KEY },
        open: this.audit.watch(settings.open),
        random: () => random.next(),
        randomBytes: (bytes) => bytes.set(bytes.map(() => random.below(256))),
      },
      outages: new Outages(log, clock),
      log,
    });
    this.auditForwards();
    this.core.start({ sweep: () => void this.sweeps++ });
  }

  get callers(): Callers {
    return this.settings.callers;
  }

  undisturbedSince(): number {
    return this.settings.undisturbedSince();
  }

  complain(text: string): void {
    this.settings.complain(text);
  }

  forwardedAt(connection: number, id: number): number | undefined {
    return this.audit.forwardedAt(connection, id);
  }

  /** Ops of clients without a response so far. */
  get withoutResponse(): readonly string[] {
    return this.clients.flatMap((client) => client.withoutResponse);
  }

  /** Number of forwards without a response so far. */
  get underWay(): number {
    return this.core.peers.report().reduce((sum, { open }) => sum + open, 0);
  }

  /** A client connects. */
  connect(onEvent: OnEvent): ClientConnection {
    const client = new ClientConnection(this, onEvent);
    this.clients.push(client);
    return client;
  }

  /** Handles a message of a worker. */
  hear(worker: number, message: WorkerMessage): void {
    if (message.kind === 'log' && message.level === 'error') {
      this.complain(`log: ${message.message} ${JSON.stringify(message.fields)}`);
    }
    this.core.workerMessage(worker, message);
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
    const socket = new PeerSocket(this.core.peerContext({ activity: () => '{}' }), writer, '10.0.0.99');
    return {
      message: (frame, ageMs) => {
        if (!open) return;
        this.frameAgeMs = ageMs;
        socket.message(frame, true);
      },
      closed: () => open && socket.closed(),
    };
  }

  /** Shows the audit each op that passes between routing and the links. */
  private auditForwards(): void {
    const { audit } = this;
    const { routing, peers } = this.core;
    const { clock, requestTimeoutMs, honestClocks } = this.settings;
    const forward = peers.forward.bind(peers);
    peers.forward = (term, op) => {
      const outcome = forward(term, op);
      if (outcome === 'taken') audit.took(op, clock.now());
      return outcome;
    };
    const returned = routing.returned.bind(routing);
    routing.returned = (op, sequence) => {
      audit.returned(op);
      returned(op, sequence);
    };
    const submitForwarded = routing.submitForwarded.bind(routing);
    routing.submitForwarded = (op, term) => {
      const ageMsMax = Math.min(LIMITS.peerSilenceMs, requestTimeoutMs / 2) + AGE_SLACK_MS;
      audit.offered(op.connection, op.id, this.frameAgeMs, honestClocks ? ageMsMax : Infinity);
      return submitForwarded(op, term);
    };
  }

  /**
   * Processes of one version send valid frames, and every op gets a response. So a
   * connection must not end for either reason.
   */
  private judgeEnd(code: number, reason: string): void {
    const { clock, requestTimeoutMs } = this.settings;
    const wedged = code === 1011 && clock.now() - this.undisturbedSince() > requestTimeoutMs + WEDGED_MS;
    if (wedged || code === 1003 || code === 1007 || code === 1009) {
      this.complain(
        `the socket of a peer was ended with ${code}, after a missing response or an invalid frame: ${reason}`,
      );
    }
  }
}
