/**
 * A simulated client machine with its network. It can be blocked, suspended and disconnected, and it
 * tracks the client's open timers, sockets and requests.
 */
import { clockOf } from '../../src/client/locks/deadline.ts';
import { UnavailableError } from '../../src/client/errors.ts';
import type { Host } from '../../src/client/transport/host.ts';
import type { HttpResponse } from '../../src/client/transport/web-socket.ts';
import { rejectionOf, type Socket, type SocketEvents } from '../../src/client/transport/socket.ts';
import type { Timer } from '../../src/client/timers.ts';
import type { ModelServer, Peer } from './model-server.ts';
import type { World } from './model-world.ts';

/** Timers, frames and requests that a client may start in one second. More is a busy loop. */
const WORK_PER_SECOND_MAX = 1_000;
/** After this time Node's `fetch` gives up a request that has no response. */
const FETCH_TIMEOUT_MS = 300_000;

export class Machine {
  /** How long it takes to establish a connection, beyond the usual delay. */
  connectMs = 0;
  /** The fraction of packets that are lost once, and therefore arrive up to 1.5 s late. */
  lossRate = 0.03;
  /** The total time spent blocked or asleep, including the current pause. */
  pausedMs = 0;
  /** Until `endsAt`, a connection that sends anything gets stuck, and delivers it at `deliversAt`. */
  jam = { endsAt: 0, deliversAt: 0 };
  readonly warnings: string[] = [];
  readonly world: World;
  readonly lines = new Set<Line>();
  private readonly servers: ReadonlyMap<string, ModelServer>;
  /** The rate of the machine's clock, which is off by at most 250 ppm. */
  private readonly rate: number;
  /** Nothing runs on the machine before this time. */
  private busyUntil = 0;
  private sleptMs = 0;
  /** Until this time, all packets in both directions are dropped. */
  private cutUntil = 0;
  private readonly timers = new Set<{ keepsProcess: boolean }>();
  /** HTTP connections that the next requests can use again. */
  private idleConnections = 0;
  private work = { second: 0, count: 0 };

  constructor(world: World, servers: ReadonlyMap<string, ModelServer>) {
    this.world = world;
    this.servers = servers;
    this.rate = 1 + world.between(-250e-6, 250e-6);
  }

  get isRunning(): boolean {
    return this.world.now >= this.busyUntil;
  }

  get isCut(): boolean {
    return this.world.now < this.cutUntil;
  }

  /** The open timers, sockets and requests. */
  get openHandles(): number {
    return this.timers.size + this.lines.size;
  }

  /** Whether a process with nothing else to do would exit now. */
  get wouldExit(): boolean {
    return ![...this.timers, ...this.lines].some(({ keepsProcess }) => keepsProcess);
  }

  /** Stalls the event loop while both clocks keep running. */
  block(ms: number): void {
    const until = Math.max(this.busyUntil, this.world.now + ms);
    this.pausedMs += until - Math.max(this.busyUntil, this.world.now);
    this.busyUntil = until;
  }

  /** Suspends the machine: the monotonic clock stops too, and only the wall clock keeps running. */
  sleep(ms: number): void {
    if (!this.isRunning) return;
    this.block(ms);
    this.sleptMs += ms;
  }

  cut(ms: number): void {
    this.cutUntil = this.world.now + ms;
    for (const line of this.lines) line.isDead = true;
  }

  /** Resets all connections, so that both ends notice. */
  reset(): void {
    this.idleConnections = 0;
    for (const line of [...this.lines]) line.break();
  }

  host(): Host {
    const { world } = this;
    const monotonic = (): number => {
      // Only the test reads the clock during a sleep. It must see the time slept so far, not the whole
      // sleep.
      const ahead = this.sleptMs > 0 ? Math.max(0, Math.min(this.sleptMs, this.busyUntil - world.now)) : 0;
      return (world.now - this.sleptMs + ahead) * this.rate;
    };
    const wall = (): number => 1_700_000_000_000 + Math.round(world.now * this.rate);
    return {
      now: clockOf(monotonic, wall),
      after: (delayMs, run) => this.after(delayMs / this.rate, run),
      atTurnEnd: (run) => void this.after(0, run),
      warn: (message) => this.warnings.push(message),
      random: world.random,
      openSocket: (url, apiKey, events) => this.openSocket(url, apiKey, events),
      sendHttp: (url, request) => this.sendHttp(new URL(url), request),
    };
  }

  /** Runs the task now, or when the machine resumes. */
  run(what: () => void): void {
    if (this.isRunning) what();
    else this.world.after(this.busyUntil - this.world.now, () => this.run(what));
  }

  private countWork(): void {
    const second = Math.floor(this.world.now / 1_000);
    if (second !== this.work.second) this.work = { second, count: 0 };
    if (++this.work.count > WORK_PER_SECOND_MAX) throw new Error('the client is in a busy loop');
  }

  private after(delayMs: number, run: () => void): Timer {
    this.countWork();
    const timer = { keepsProcess: true };
    this.timers.add(timer);
    this.world.after(delayMs, () => this.run(() => this.timers.delete(timer) && run()));
    return { cancel: () => this.timers.delete(timer), unref: () => (timer.keepsProcess = false) };
  }

  private openSocket(url: string, apiKey: string | undefined, events: SocketEvents): Socket {
    this.countWork();
    const server = this.servers.get(new URL(url).host)!;
    const line = new Line(this, this.connectMs, () => events.closed(new UnavailableError('the line broke')));
    let peer: Peer | undefined;
    line.up(() => {
      if (!server.isUp) return line.break();
      const rejection = server.rejectionOf(apiKey);
      if (rejection) return line.last(() => events.closed(rejectionOf(url, rejection)));
      const send = (frame: Uint8Array): void => line.down(() => events.received(frame));
      peer = server.accept(send, () => line.break());
      line.endAtServer = peer.closed;
      line.down(() => events.opened());
    });
    return {
      send: (frame) => {
        this.countWork();
        const copy = frame.slice();
        line.up(() => peer?.received(copy));
      },
      close: () => line.close(),
      keepProcess: (isWanted) => (line.keepsProcess = isWanted),
    };
  }

  private sendHttp({ host, pathname }: URL, request: RequestInit): Promise<HttpResponse> {
    this.countWork();
    request.signal!.throwIfAborted();
    const server = this.servers.get(host)!;
    const connectMs = this.idleConnections > 0 ? 0 : this.connectMs;
    this.idleConnections = Math.max(0, this.idleConnections - 1);
    return new Promise((resolve, reject) => {
      const line = new Line(this, connectMs, () => reject(new Error('the line broke')));
      const abort = (): void => {
        line.close();
        reject(new Error('aborted'));
      };
      const send = (response: HttpResponse): void =>
        line.last(() => {
          this.idleConnections++;
          resolve(response);
        });
      request.signal!.addEventListener('abort', abort);
      if (request.method === 'POST' && pathname.startsWith('/v1/locks/'))
        this.world.after(FETCH_TIMEOUT_MS, abort);
      line.up(() => {
        if (server.isUp) line.endAtServer = server.serve(pathname, request, send, () => line.break());
        else line.break();
      });
    });
  }
}

/** A connection. It delivers in order, each packet after a delay of its own. */
class Line {
  isDead: boolean;
  keepsProcess = true;
  endAtServer: () => void = () => {};
  private readonly machine: Machine;
  private readonly broke: () => void;
  private upAt: number;
  private downAt = 0;
  private isBroken = false;

  constructor(machine: Machine, connectMs: number, broke: () => void) {
    this.machine = machine;
    this.broke = broke;
    this.upAt = machine.world.now + connectMs;
    this.isDead = machine.isCut;
    machine.lines.add(this);
  }

  up(deliver: () => void): void {
    const { world, jam } = this.machine;
    if (world.now < jam.endsAt) this.upAt = Math.max(this.upAt, jam.deliversAt);
    this.upAt = this.carry(this.upAt, () => this.isBroken || deliver());
  }

  down(deliver: () => void): void {
    const machine = this.machine;
    this.downAt = this.carry(this.downAt, () => machine.run(() => machine.lines.has(this) && deliver()));
  }

  /** Delivers a last packet to the client, which ends the connection. */
  last(deliver: () => void): void {
    this.down(() => this.machine.lines.delete(this) && deliver());
  }

  /** Closes the connection from the client's side. */
  close(): void {
    if (this.machine.lines.delete(this)) this.up(() => this.endAtServer());
  }

  break(): void {
    this.isBroken = true;
    this.endAtServer();
    if (!this.isDead) this.machine.run(() => this.machine.lines.delete(this) && this.broke());
  }

  /** Returns the time at which the packet arrives. */
  private carry(notBefore: number, deliver: () => void): number {
    const { world, lossRate } = this.machine;
    const delayMs = world.between(0.1, world.random() < lossRate ? 1_500 : 20);
    const at = Math.max(notBefore + 0.001, world.now + delayMs);
    world.after(at - world.now, () => this.isDead || deliver());
    return at;
  }
}
