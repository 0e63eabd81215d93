/**
 * The general engine, for workloads that prepared frames cannot express. Many clients share a few sockets.
 * Each client runs its steps in order and sends all calls of a step at once. The engine costs several
 * microseconds per op and supports all modes, waits, sessions and protocols.
 *
 *   free ─arrival─► calling(step) ─response─► calling(next step) … ─► free
 *                      │  ▲
 *              response▼  │due
 *                     holding
 *
 * A call whose outcome is unknown (a server error or no response) is followed by a release of its lock or
 * session, so that the next client finds the lock free.
 */
import { MODE_NAMES } from '../../src/platform/op.ts';
import { Clock, type EngineHooks } from '../schedule/clock.ts';
import { drain, RETRY_MS } from '../schedule/drain.ts';
import { Setup } from '../schedule/setup.ts';
import { namesOf, ownersOf, type Names } from '../names.ts';
import { poolsOf, sharersOf, sizeOfPools } from '../pools.ts';
import { Recorder } from '../results/recorder.ts';
import type { LoadResult, Safety } from '../results/result.ts';
import { SafetyChecker, type ClaimObserver } from '../safety/checker.ts';
import { Mix, type LoadSettings } from '../settings.ts';
import type { Second } from '../results/timeline.ts';
import { type CallStep, hasSetup, keepAliveOf, opsByStep, opsOf, type Part } from '../steps.ts';
import { BinaryCodec } from './binary.ts';
import { newToken, type Call, type Transport } from './call.ts';
import { Client, type Held } from './client.ts';
import { Due } from './due.ts';
import { FreeClients } from './free.ts';
import { HandOffs } from './hand-offs.ts';
import { HttpTransport } from './http.ts';
import { JsonCodec } from './json.ts';
import { Labels } from './labels.ts';
import { Picker } from './picker.ts';
import { WebSocketTransport } from './web-socket.ts';

/** How many clients run their setup or teardown concurrently. */
const QUIET_CLIENTS = 256;
/** The range of claim numbers per process. The numbers must be exact as doubles. */
const CLAIMS_OF_A_PROCESS = 2 ** 40;
/** The expected status of each call. An acquire returns 200 only for a retry. */
const EXPECTED: Readonly<Record<Call['kind'], number>> = {
  acquire: 201,
  renew: 200,
  release: 204,
  get: 200,
  cached: 200,
  'session.open': 201,
  'session.keepalive': 200,
  'session.end': 204,
};

/** A call with its client. A cleanup release has no client. */
interface OpenCall extends Call {
  /** A read that is sent to a server that does not own the lock. */
  readonly isOfOther: boolean;
  readonly client: Client | undefined;
  readonly held: Held | undefined;
  sentAt: number;
}

export class ClientsEngine {
  private readonly settings: LoadSettings;
  private readonly recorder: Recorder;
  private readonly labels: Labels;
  private readonly clock: Clock;
  private readonly setup: Setup;
  private readonly mix: Mix;
  private nextPart: number;
  private readonly names: Names;
  /** For each name, the index of the server that owns it; undefined if the owners are unknown. */
  private readonly owners: number[] | undefined;
  private readonly servers: number;
  private readonly pickers = new Map<Part, Picker>();
  private readonly transport: Transport;
  private readonly checker: SafetyChecker | undefined;
  private readonly observer: ClaimObserver;
  private readonly handOffs: HandOffs;
  private readonly clients: Client[];
  private readonly free: FreeClients;
  private readonly holding = new Due<Client>();
  /** The cleanup releases that wait for a retry, and the number of all that are unfinished. */
  private readonly retries = new Due<OpenCall>();
  private cleanups = 0;
  private claims = 0;
  private open = 0;
  private isSettingUp = true;
  private onFree: (client: Client) => void = (client) => this.free.push(client);

  /**
   * @param onSecond called at the end of each second, with the ops in flight and the errors so far
   * @param observer receives the claim events instead of a local checker
   */
  constructor(
    settings: LoadSettings,
    onSecond: (second: Second, open: number, errors: number) => void,
    observer?: ClaimObserver,
  ) {
    this.settings = settings;
    const { workload, names, clients, process } = settings;
    this.owners = ownersOf(settings, names);
    this.servers = settings.servers.length;
    this.labels = new Labels(workload, this.owners !== undefined);
    const recorded = { ...settings, ...this.labels, workload: workload.name };
    this.recorder = new Recorder(recorded, (second) => onSecond(second, this.open, this.recorder.failures));
    this.clock = new Clock(settings, this.recorder, 1);
    this.setup = new Setup(settings);
    this.mix = new Mix(workload);
    this.nextPart = this.mix.next();
    this.names = namesOf(settings, names);
    this.checker = observer === undefined ? new SafetyChecker((i) => this.names.nameOf(i)) : undefined;
    this.observer = observer ?? this.checker!;
    const pools = poolsOf(settings);
    this.handOffs = new HandOffs(sizeOfPools(pools), this.recorder);
    for (const pool of pools) {
      const picker = new Picker(pool, clients * sharersOf(settings));
      for (const part of pool.parts) this.pickers.set(part, picker);
    }
    this.claims = process * CLAIMS_OF_A_PROCESS;
    this.transport = this.newTransport();
    const { parts } = workload;
    this.free = new FreeClients(parts, hasSetup(workload));
    const first = settings.areNamesShared ? process * clients : 0;
    this.clients = Array.from(
      { length: clients },
      (_, i) => new Client(first + i, i % settings.sockets, parts[i % parts.length]),
    );
  }

  /** Connects, runs the setup, generates the load, and runs the teardown. */
  async run(hooks: EngineHooks): Promise<LoadResult> {
    await this.transport.open();
    const startAt = await this.setup.run(
      hooks,
      () => this.everyClient(({ part }) => part.before),
      () => this.everyClient(({ part }) => keepAliveOf(part)),
    );
    this.isSettingUp = false;
    if (startAt !== undefined) await this.measure(startAt);
    await this.tearDown();
    this.setup.throwIfFailed();
    return this.recorder.result(this.open, this.safety());
  }

  /** Ends the measured time now. */
  stop(): void {
    this.setup.stop();
    this.clock.stop();
  }

  private measure(startAt: number): Promise<void> {
    for (const client of this.clients) if (client.pending === 0) this.free.push(client);
    return this.clock.run(startAt, {
      hasFree: () => this.free.has(this.nextPart),
      busy: () => this.clients.length - this.free.size,
      arrive: (dueAt) => this.arrive(dueAt),
      turn: (now) => this.turn(now),
    });
  }

  private newTransport(): Transport {
    const { protocol, servers, sockets, pipelining, workload } = this.settings;
    const onResponse = (call: Call): void => this.responded(call as OpenCall);
    if (protocol === 'http') return new HttpTransport(servers, sockets, pipelining, onResponse);
    const codec = protocol === 'json' ? new JsonCodec() : new BinaryCodec(workload.events);
    return new WebSocketTransport(this.settings, codec, onResponse);
  }

  private safety(): Safety {
    return this.checker?.safety ?? { twoHolders: 0, fallingFences: 0, examples: [] };
  }

  private arrive(dueAt: number): void {
    const client = this.free.shift(this.nextPart);
    client.part = this.settings.workload.parts[this.nextPart];
    this.nextPart = this.mix.next();
    this.start(client, client.part.cycle, dueAt);
  }

  /** Sends the retries that are due, and the steps whose hold time ends by `until`. */
  private turn(now: number, until = now): void {
    while (this.retries.nextAt <= now) this.transport.send(this.retries.shift());
    while (this.holding.size > 0 && this.holding.nextAt <= until) {
      const client = this.holding.shift();
      client.dueAt = Math.min(client.dueAt, now);
      client.position++;
      this.go(client);
    }
    this.transport.flush();
  }

  /** Cuts the hold times short, so that no lock outlives the run. */
  private async tearDown(): Promise<void> {
    await drain(
      () => this.settings.drainSeconds,
      (now) => {
        this.turn(now, Infinity);
        return this.open + this.cleanups;
      },
    );
    await this.everyClient(({ part }) => part.after);
    this.transport.end();
  }

  /** Runs the setup or teardown of all clients with limited concurrency. It is not measured. */
  private async everyClient(stepsOf: (client: Client) => readonly CallStep[]): Promise<void> {
    const { setup, isSettingUp } = this;
    const idle = this.clients.filter((client) => client.pending === 0 && stepsOf(client).length > 0);
    if (idle.length === 0) return;
    let next = 0;
    let busy = 0;
    this.onFree = () => void busy--;
    const turn = (now: number): number => {
      if (isSettingUp && setup.isOver) next = idle.length;
      for (; busy < QUIET_CLIENTS && next < idle.length; next++) {
        const client = idle[next];
        const cycle = stepsOf(client);
        const before = cycle === client.part.before ? [] : client.part.before;
        if (isSettingUp && !setup.take(opsOf({ before, cycle }), now)) break;
        busy++;
        this.start(client, cycle, now);
      }
      this.turn(now);
      return idle.length - next + busy + this.cleanups;
    };
    const isDone = await drain(
      () => (isSettingUp ? setup.patienceSeconds : this.settings.drainSeconds),
      turn,
    );
    if (isSettingUp && !isDone) setup.fail('no response');
    this.onFree = (client) => this.free.push(client);
  }

  private start(client: Client, steps: Part['cycle'], dueAt: number): void {
    client.steps = steps;
    client.position = 0;
    client.dueAt = dueAt;
    client.scheduledAt = dueAt;
    client.hasFailed = false;
    this.go(client);
  }

  /** Advances the client until a step has to wait for a response or a hold time. */
  private go(client: Client): void {
    for (; client.position < client.steps.length && !client.hasFailed; client.position++) {
      const step = client.steps[client.position];
      if (step.call !== 'hold') {
        this.call(client, step);
        if (client.pending > 0) return;
        continue;
      }
      const [least, most] = step.ms;
      const holdMs = least + Math.random() * (most - least);
      const isHolding = client.held.size > 0 || client.session !== undefined;
      if (isHolding || client.rejectedLocks > 0) client.scheduledAt += holdMs;
      if (!isHolding) continue;
      client.dueAt += holdMs;
      return this.holding.add(client.dueAt, client);
    }
    if (client.hasFailed) this.abandon(client);
    this.onFree(client);
  }

  /** Sends all calls of a step at once. */
  private call(client: Client, step: CallStep): void {
    switch (step.call) {
      case 'acquire': {
        const names = this.pick(client, step);
        client.pending += names.length;
        for (const name of names) this.acquire(client, step, name);
        return;
      }
      case 'renew':
      case 'release': {
        this.recorder.skipped(client.scheduledAt, client.rejectedLocks, step.call);
        if (step.call === 'release') client.rejectedLocks = 0;
        const held = [...client.held.values()];
        client.pending += held.length;
        for (const one of held) this.send(client, step, one.name, one);
        return;
      }
      case 'get':
      case 'cached': {
        const mine = [...client.held.values()];
        const names =
          mine.length === 0
            ? this.pick(client, step)
            : Array.from({ length: step.times }, (_, i) => mine[i % mine.length].name);
        client.pending += names.length;
        for (const name of names) this.send(client, step, name, undefined);
        return;
      }
      default:
        if (step.call === 'session.end') client.rejectedLocks = 0;
        if (step.call === 'session.open') client.session = newToken();
        else if (client.session === undefined) return;
        client.pending++;
        this.send(client, step, -1, undefined);
    }
  }

  private pick(client: Client, { times }: CallStep): number[] {
    return this.pickers.get(client.part)!.pick(client, times);
  }

  private acquire(client: Client, step: CallStep, name: number): void {
    const held = { number: ++this.claims, name, token: newToken(this.settings.workload.tokens) };
    this.observer.requested(performance.now(), held.number, name, MODE_NAMES.indexOf(step.mode), step.limit);
    if (step.waitMs > 0) this.handOffs.requested(name);
    this.send(client, step, name, held);
  }

  private send(client: Client, step: CallStep, name: number, held: Held | undefined): void {
    const sentAt = performance.now();
    const call = this.newCall(client, step, name, held, client.dueAt, sentAt);
    if (step.call === 'release' && held !== undefined) this.letGo(client, held, sentAt);
    if (step.call === 'session.end') {
      for (const one of [...client.held.values()]) this.letGo(client, one, sentAt);
    }
    this.recorder.offered(client.scheduledAt, 1, step.call);
    this.open++;
    this.transport.send(call);
  }

  private newCall(
    client: Client,
    step: CallStep,
    name: number,
    held: Held | undefined,
    dueAt: number,
    sentAt: number,
  ): OpenCall {
    return {
      kind: step.call,
      client,
      held,
      isOfOther: this.isOfOther(client, step, name),
      socket: client.socket,
      name: name < 0 ? '' : this.names.nameOf(name),
      token: held?.token,
      session: client.session,
      owner: this.settings.workload.owner,
      ttlMs: step.ttlMs,
      mode: MODE_NAMES.indexOf(step.mode),
      limit: step.limit,
      waitMs: step.waitMs,
      // A step releases only granted claims, and the driver never resends an acquire.
      isSentOnce: step.call === 'release' && client.session === undefined,
      dueAt,
      sentAt,
      status: 0,
      code: '',
      fencingToken: 0,
      waitedMs: 0,
      expiresInMs: 0,
      wasQueued: false,
    };
  }

  private isOfOther({ socket }: Client, { call }: CallStep, name: number): boolean {
    if (this.owners === undefined || (call !== 'get' && call !== 'cached')) return false;
    return this.owners[name] !== socket % this.servers;
  }

  /** Records that the client no longer believes it holds the lock. */
  private letGo(client: Client, held: Held, now: number): void {
    this.observer.ended(now, held.number);
    this.handOffs.released(held.name, now);
    client.held.delete(held.number);
  }

  private responded(call: OpenCall): void {
    const { client } = call;
    const now = performance.now();
    const isShed = call.kind === 'acquire' && call.code === 'overloaded';
    // A rate limit may also reject the release or renewal of a lock that is held.
    const isLimited = call.status === 429 && call.kind !== 'acquire' && call.kind !== 'session.open';
    const isUnknown = call.status === 0 || isLimited || (call.status >= 500 && !isShed);
    // No client waits for a cleanup release.
    if (client === undefined) {
      if (isUnknown) this.retries.add(now + RETRY_MS, call);
      else this.cleanups--;
      return;
    }
    if (isUnknown && call.kind !== 'get' && call.kind !== 'cached') this.cleanUp(call);
    const isGood = call.status === EXPECTED[call.kind];
    const wasPassedOn = this.recordClaim(client, call, isGood, now);
    this.record(call, isGood, wasPassedOn, now);
    if (!isGood) this.unsuccessful(client, call);
    if (--client.pending > 0) return;
    client.dueAt = now;
    client.position++;
    this.go(client);
  }

  private unsuccessful(client: Client, { kind, code }: OpenCall): void {
    const isOfSession = kind.startsWith('session.');
    if (isOfSession) client.hasFailed = true;
    if (!this.settings.workload.expect.includes(code)) {
      if (this.isSettingUp) this.setup.fail(code);
    } else if (kind === 'acquire' || kind === 'renew') {
      client.rejectedLocks++;
    } else if (isOfSession && client.steps === client.part.cycle) {
      for (const [i, ops] of opsByStep(client.part).entries())
        if (i > client.position) this.recorder.skipped(client.scheduledAt, ops, client.steps[i].call);
    }
  }

  private record(call: OpenCall, isGood: boolean, wasPassedOn: boolean, now: number): void {
    this.open--;
    const { kind, dueAt, status, code } = call;
    const { scheduledAt } = call.client!;
    const isExpected = this.settings.workload.expect.includes(code);
    const hasWaited = call.wasQueued || wasPassedOn || code === 'wait_timeout' || code === 'queue_full';
    const label = call.isOfOther
      ? this.labels.ofOthers(kind as 'get' | 'cached')
      : this.labels.of(kind, isGood, hasWaited);
    if (isGood) this.recorder.responded(label, dueAt, now, 1, scheduledAt);
    else if (isExpected) this.recorder.rejected(label, code, dueAt, now, scheduledAt);
    else if (status === 0) this.recorder.cut(scheduledAt, 1);
    else this.recorder.failed(code, dueAt, now, 1, scheduledAt);
  }

  /** Returns whether the lock was handed off to the client. */
  private recordClaim(client: Client, call: OpenCall, isGood: boolean, now: number): boolean {
    const { kind, held } = call;
    const until = call.sentAt + call.waitedMs + call.expiresInMs;
    if (kind === 'session.keepalive' && isGood) {
      for (const one of client.held.values()) this.observer.renewed(now, one.number, until, 0);
    }
    if (kind === 'session.end') client.session = undefined;
    if (held === undefined) return false;
    if (kind === 'renew') {
      if (isGood) this.observer.renewed(now, held.number, until, call.fencingToken);
      else this.letGo(client, held, now);
    }
    if (kind !== 'acquire') return false;
    if (isGood) {
      client.held.set(held.number, held);
      this.observer.granted(now, held.number, until, call.fencingToken);
    } else {
      this.observer.ended(now, held.number);
    }
    return call.waitMs > 0 && this.handOffs.responded(held.name, call.sentAt, now, isGood);
  }

  /** Releases the lock or ends the session of a call whose outcome is unknown. */
  private cleanUp(call: OpenCall): void {
    const kind = call.held === undefined ? 'session.end' : 'release';
    this.cleanups++;
    this.transport.send({ ...call, kind, client: undefined } as OpenCall);
  }

  /** Forgets a failed session and all its locks. */
  private abandon(client: Client): void {
    const now = performance.now();
    for (const held of [...client.held.values()]) this.letGo(client, held, now);
    client.session = undefined;
    client.rejectedLocks = 0;
  }
}
