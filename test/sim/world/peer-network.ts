/**
 * The network between processes. Each connection has two streams, which keep their
 * order.
 *
 *   opening ─► open ─► closed by an end, broken, or silent for ever
 *
 * While a direction is cut, the bytes of its stream stay in the sender's kernel.
 * They arrive when the cut ends, however late. When an end closes, the bytes that it
 * has already sent are either dropped or still arrive, up to seconds later.
 */
import type { OpenWire, Wire, WireEvents } from '../../../src/cluster/peers/wire.ts';
import { resendDelayMs } from './packet-loss.ts';
import type { Random } from '../../../harness/random.ts';
import type { Domain, Scheduler } from './scheduler.ts';

/** Probabilities, and times in ms. */
export interface PeerFaults {
  readonly delayMs: number;
  /** Per attempt to connect: it is rejected, or it takes up to slowConnectMsMax. */
  readonly reject: number;
  readonly slowConnect: number;
  readonly slowConnectMsMax: number;
  /** Per frame: the connection breaks before or after it. */
  readonly breakOff: number;
  /** Per frame: this frame and all later ones are delayed by up to lateMsMax. */
  readonly late: number;
  readonly lateMsMax: number;
}

export const CALM_PEERS: PeerFaults = {
  delayMs: 0.3,
  reject: 0,
  slowConnect: 0,
  slowConnectMsMax: 0,
  breakOff: 0,
  late: 0,
  lateMsMax: 0,
};

/** The receiving end of a connection, as its process handles it. */
export interface Called {
  /** `ageMs`: true time since the frame was sent. */
  message(frame: ArrayBuffer, ageMs: number): void;
  closed(): void;
}

/** What the process at the receiving end can do with the connection. */
export interface CalledWire {
  send(frame: Uint8Array): void;
  /** Closes the connection after everything that was sent. No more events follow. */
  close(reason: string): void;
}

/** A process in the view of the network. */
export interface Station {
  readonly id: string;
  readonly machine: number;
  /** Where the process reads what arrives. */
  readonly domain: Domain;
  accept(wire: CalledWire): Called;
}

/** Bytes that the kernels of both ends accept. After that the sender must keep them. */
const KERNEL_BYTES = 3_000;
const LINGER_MS_MAX = 4_000;
/** The longest extra delay of a frame from or to a slow machine. */
const SLOW_MS_MAX = 700;

export function addressOf(machine: number): string {
  return `10.0.0.${machine + 1}:7420`;
}

export class PeerNetwork {
  faults: PeerFaults = CALM_PEERS;
  readonly scheduler: Scheduler;
  readonly random: Random;
  private readonly stations = new Map<string, Station>();
  /** The addresses of machines that are lost, so that nothing refuses connections there. */
  private readonly lostAddresses = new Set<string>();
  private readonly connections = new Set<Connection>();
  /** Directions that are cut, as `from>to` by machine, and since when. */
  private readonly cutSince = new Map<string, number>();
  /** As `from>to`: nothing passes on the connections that the first machine opens to the second. */
  private readonly closedPorts = new Set<string>();
  /** By direction: the share of packets that are lost. */
  private readonly losses = new Map<string, number>();
  /** By machine: until when a fault last delayed or broke one of its connections. */
  private readonly troubledUntil = new Map<number, number>();
  private readonly slowMachines = new Set<number>();

  constructor(scheduler: Scheduler, random: Random) {
    this.scheduler = scheduler;
    this.random = random;
  }

  attach(station: Station): void {
    this.stations.set(addressOf(station.machine), station);
    this.lostAddresses.delete(addressOf(station.machine));
  }

  /**
   * The process is gone. Usually its kernel closes the connections. Sometimes the
   * whole machine is silent.
   */
  detach(station: Station): void {
    const address = addressOf(station.machine);
    if (this.stations.get(address) === station) this.stations.delete(address);
    const silent = this.random.chance(0.3);
    if (silent && !this.stations.has(address)) this.lostAddresses.add(address);
    for (const connection of [...this.connections]) connection.died(station, silent);
  }

  /** Returns the function with which `caller` opens connections. */
  openFrom(caller: Station): OpenWire {
    return (address, events) => {
      const connection = new Connection(this, caller, events);
      this.connections.add(connection);
      if (!this.lostAddresses.has(address)) connection.call(() => this.stations.get(address));
      return connection.wire;
    };
  }

  forget(connection: Connection): void {
    this.connections.delete(connection);
  }

  recordTrouble(ends: readonly (Station | undefined)[], forMs = 0): void {
    for (const { machine } of ends.filter((end) => end !== undefined))
      this.troubledUntil.set(
        machine,
        Math.max(this.troubledUntil.get(machine) ?? 0, this.scheduler.now + forMs),
      );
  }

  /** For how long no fault has affected a connection of the machine. */
  untroubledMs(machine: number): number {
    return this.scheduler.now - (this.troubledUntil.get(machine) ?? -Infinity);
  }

  isCut(from: number, to: number): boolean {
    return this.cutSince.has(`${from}>${to}`);
  }

  get cuts(): ReadonlyMap<string, number> {
    return this.cutSince;
  }

  isSlow(machine: number): boolean {
    return this.slowMachines.has(machine);
  }

  cut(from: number, to: number): void {
    this.cutSince.set(`${from}>${to}`, this.scheduler.now);
  }

  closePort(from: number, to: number): void {
    this.closedPorts.add(`${from}>${to}`);
  }

  isPortClosed(from: number, to: number): boolean {
    return this.closedPorts.has(`${from}>${to}`);
  }

  losePackets(one: number, other: number, share: number): void {
    this.losses.set(`${one}>${other}`, share).set(`${other}>${one}`, share);
  }

  lossDelayMs(from: number, to: number): number {
    return resendDelayMs(this.random, this.losses.get(`${from}>${to}`) ?? 0);
  }

  reconnect(from: number, to: number): void {
    this.closedPorts.delete(`${from}>${to}`);
    this.losses.delete(`${from}>${to}`);
    this.cutSince.delete(`${from}>${to}`);
    for (const connection of [...this.connections]) connection.goOn();
  }

  slow(machine: number, slow: boolean): void {
    if (slow) this.slowMachines.add(machine);
    else this.slowMachines.delete(machine);
  }

  /** Breaks all open connections between two machines. */
  breakOff(one: number, other: number): void {
    for (const connection of [...this.connections]) {
      if (connection.isBetween(one, other)) connection.breakOff();
    }
  }

  heal(): void {
    this.cutSince.clear();
    this.closedPorts.clear();
    this.losses.clear();
    this.slowMachines.clear();
    this.faults = CALM_PEERS;
    for (const connection of [...this.connections]) connection.goOn();
  }
}

/** One end of a connection. */
interface End {
  readonly station: Station | undefined;
  readonly isCaller?: boolean;
  /** This end has closed, has seen the other end close, or is dead. It gets no more events. */
  over: boolean;
}

class Connection {
  readonly wire: Wire;
  private readonly network: PeerNetwork;
  private readonly caller: End;
  private readonly called: { station: Station | undefined; over: boolean } = {
    station: undefined,
    over: false,
  };
  private readonly events: WireEvents;
  private receiver: Called | undefined;
  private readonly there: Stream;
  private readonly back: Stream;

  constructor(network: PeerNetwork, caller: Station, events: WireEvents) {
    this.network = network;
    this.caller = { station: caller, isCaller: true, over: false };
    this.events = events;
    this.there = new Stream(network, this.caller, this.called, (frame, ageMs) =>
      this.receiver!.message(frame.buffer, ageMs),
    );
    this.back = new Stream(network, this.called, this.caller, (frame) => events.message(frame));
    const there = this.there;
    this.wire = {
      send: (frame) => this.send(this.caller, there, frame),
      get unsent() {
        return there.unsent;
      },
      close: () => this.close(this.caller, there, 'closed by its opener'),
    };
  }

  call(find: () => Station | undefined): void {
    const { random, scheduler, faults } = this.network;
    const { station } = this.caller;
    const slow = random.chance(faults.slowConnect) ? random.between(0, faults.slowConnectMsMax) : 0;
    const wait = random.delay(2 * faults.delayMs) + slow;
    const isRejected = random.chance(faults.reject);
    const target = find();
    if (isRejected || slow > 0 || (target !== undefined && this.isCut(target)))
      this.network.recordTrouble([station, target], slow);
    scheduler.after(wait, `${station!.id} calls`, () => {
      const called = find();
      // If the direction is cut, no response ever arrives.
      if (this.caller.over || (called !== undefined && this.isCut(called))) return;
      if (called === undefined || isRejected) return this.end(this.caller, 'connect ECONNREFUSED');
      this.called.station = called;
      scheduler.after(
        0,
        `${called.id} is called by ${station!.id}`,
        () => this.accept(called),
        called.domain,
      );
    });
  }

  isBetween(one: number, other: number): boolean {
    const a = this.caller.station!.machine;
    const b = this.called.station?.machine;
    return (a === one && b === other) || (a === other && b === one);
  }

  goOn(): void {
    this.there.goOn();
    this.back.goOn();
  }

  /** Both ends notice the break, each at its own time. Frames in flight are lost or arrive before that. */
  breakOff(): void {
    if (this.receiver === undefined) return;
    this.network.recordTrouble([this.caller.station, this.called.station]);
    for (const stream of [this.there, this.back]) stream.end('connection reset', this.endOf(stream));
  }

  died(station: Station, silent: boolean): void {
    const end = [this.caller, this.called].find((one) => one.station === station);
    if (end === undefined || end.over) return;
    const stream = end === this.caller ? this.there : this.back;
    end.over = true;
    if (this.receiver === undefined) return this.forget();
    if (silent) stream.drop();
    else stream.end('its process is gone', this.endOf(stream));
  }

  private isCut(called: Station): boolean {
    const { machine } = this.caller.station!;
    if (this.network.isPortClosed(machine, called.machine)) return true;
    return this.network.isCut(machine, called.machine) || this.network.isCut(called.machine, machine);
  }

  private accept(called: Station): void {
    const back = this.back;
    this.receiver = called.accept({
      send: (frame) => this.send(this.called, back, frame),
      close: (reason) => this.close(this.called, back, reason),
    });
    if (this.caller.over) return this.end(this.called, 'its opener has gone');
    back.first(() => !this.caller.over && this.events.opened());
  }

  private send(end: End, stream: Stream, frame: Uint8Array): void {
    if (end.over) return;
    const { random, faults } = this.network;
    const breaks = random.chance(faults.breakOff);
    const before = random.chance(0.5);
    if (breaks && before) return this.breakOff();
    stream.push(Uint8Array.from(frame));
    if (breaks) this.breakOff();
  }

  private close(end: End, stream: Stream, reason: string): void {
    if (end.over) return;
    end.over = true;
    if (this.receiver !== undefined) stream.end(reason, this.endOf(stream));
    this.forget();
  }

  private endOf(stream: Stream): (reason: string) => void {
    return (reason) => this.end(stream === this.there ? this.called : this.caller, reason);
  }

  /** Tells `end` that the connection is closed. */
  private end(end: End, reason: string): void {
    if (end.over) return;
    end.over = true;
    const run = () => (end === this.caller ? this.events.closed(reason) : this.receiver!.closed());
    this.network.scheduler.after(0, `${end.station!.id} loses a wire: ${reason}`, run, end.station!.domain);
    this.forget();
  }

  private forget(): void {
    if (this.caller.over && (this.called.over || this.receiver === undefined)) this.network.forget(this);
  }
}

interface Item {
  readonly frame: Uint8Array<ArrayBuffer> | undefined;
  readonly run: (() => void) | undefined;
  readonly sentAt: number;
}

/** One direction of a connection. */
class Stream {
  private readonly network: PeerNetwork;
  private readonly from: End;
  private readonly to: End;
  private readonly deliver: (frame: Uint8Array<ArrayBuffer>, ageMs: number) => void;
  /** Frames in the sender's kernel. */
  private held: Item[] = [];
  private bytes = 0;
  private arrivesAt = 0;
  private generation = 0;

  constructor(
    network: PeerNetwork,
    from: End,
    to: End,
    deliver: (frame: Uint8Array<ArrayBuffer>, ageMs: number) => void,
  ) {
    this.network = network;
    this.from = from;
    this.to = to;
    this.deliver = deliver;
  }

  get unsent(): number {
    return Math.max(0, this.bytes - KERNEL_BYTES);
  }

  push(frame: Uint8Array<ArrayBuffer>): void {
    this.bytes += frame.length;
    this.held.push({ frame, run: undefined, sentAt: this.network.scheduler.now });
    this.goOn();
  }

  /** Runs something that is not a frame, in the order of the frames. */
  first(run: () => void): void {
    this.held.push({ frame: undefined, run, sentAt: this.network.scheduler.now });
    this.goOn();
  }

  /** Drops everything that has not arrived yet. */
  drop(): void {
    this.generation++;
    this.held = [];
    this.bytes = 0;
  }

  /** Ends the stream after everything that was sent, if that still arrives. */
  end(reason: string, heard: (reason: string) => void): void {
    const { random } = this.network;
    if (random.chance(0.5)) this.drop();
    else this.arrivesAt = Math.max(this.arrivesAt, this.network.scheduler.now + this.linger());
    this.first(() => heard(reason));
  }

  goOn(): void {
    if (this.cut()) return this.network.recordTrouble([this.from.station, this.to.station]);
    const held = this.held;
    this.held = [];
    for (const item of held) this.carry(item);
  }

  private cut(): boolean {
    const { station: from } = this.from;
    const { station: to } = this.to;
    if (from === undefined || to === undefined) return false;
    const [caller, called] = this.from.isCaller ? [from, to] : [to, from];
    return (
      this.network.isCut(from.machine, to.machine) ||
      this.network.isPortClosed(caller.machine, called.machine)
    );
  }

  private linger(): number {
    const { random } = this.network;
    return random.chance(0.5) ? 0 : random.between(0, LINGER_MS_MAX);
  }

  private carry(item: Item): void {
    const { scheduler, random, faults } = this.network;
    const { frame, run, sentAt } = item;
    const from = this.from.station!;
    const to = this.to.station!;
    const late = random.chance(faults.late) ? random.between(0, faults.lateMsMax) : 0;
    const isSlow = this.network.isSlow(from.machine) || this.network.isSlow(to.machine);
    const slow = isSlow ? random.between(0, SLOW_MS_MAX) : 0;
    const resent = this.network.lossDelayMs(from.machine, to.machine);
    if (late + slow + resent > 0) this.network.recordTrouble([from, to], late + slow + resent);
    const at = scheduler.now + random.delay(faults.delayMs) + late + slow + resent;
    this.arrivesAt = Math.max(this.arrivesAt, at);
    const generation = this.generation;
    const what = frame === undefined ? 'a control event' : `${frame.length} bytes`;
    const arrive = () => {
      if (generation !== this.generation) return;
      if (frame === undefined) return run!();
      this.bytes -= frame.length;
      if (!this.to.over) this.deliver(frame, scheduler.now - sentAt);
    };
    scheduler.after(this.arrivesAt - scheduler.now, `${to.id} gets ${what} of ${from.id}`, arrive, to.domain);
  }
}
