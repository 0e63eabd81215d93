/**
 * A program with one client. It makes random calls, and checks each result against what the client
 * promises.
 */
import { setMaxListeners } from 'node:events';
import { http } from '../../../src/client/http-link.ts';
import {
  Holdfast,
  HoldfastError,
  type Lock,
  type OpenTransport,
  type Session,
} from '../../../src/client/index.ts';
import { FINISH_MS, GRACE_MS, LINGER_AGAIN_MS, REST_MS, TICK_MS } from '../../../src/client/limits.ts';
import { releaseQuietly } from '../../../src/client/locks/disposal.ts';
import { WebSocketLink } from '../../../src/client/transport/link.ts';
import * as Op from '../../../src/client/protocol/ops.ts';
import type { Machine } from '../model-machine.ts';
import { HOSTS, type Scene } from './scene.ts';

export const TRANSPORTS: Readonly<Record<'websocket' | 'http', OpenTransport>> = {
  websocket: (...parameters) => new WebSocketLink(...parameters),
  http,
};

export const NAMES = ['one', 'two', 'three'];
const TASKS = 3;
/** The errors that a call may reject with when it times out. */
const TIMEOUT_CODES = ['unavailable', 'moving', 'overloaded', 'outcome_unknown', 'draining'];
/** A client notices the end of any fault within this time. */
const RECOVERY_MS = 25_000;

export class Program {
  private readonly scene: Scene;
  private readonly machine: Machine;
  private readonly client: Holdfast;
  private readonly timeoutMs: number;
  /** Ends all tasks. */
  private readonly stopper = new AbortController();
  private readonly renewals: Promise<void>[] = [];
  private isClosed = false;

  constructor(scene: Scene, transport: OpenTransport) {
    const { world } = scene;
    this.scene = scene;
    setMaxListeners(0, this.stopper.signal);
    this.machine = scene.addMachine();
    this.timeoutMs = world.pick([3_000, 10_000, 20_000]);
    const counted: OpenTransport = (...parameters) => {
      const link = transport(...parameters);
      const send = link.send.bind(link);
      let isUsed = false;
      link.send = (calls) => {
        // Most attempts never get a call, only a ping.
        if (!isUsed && calls.some(({ op }) => op !== Op.ping)) {
          isUsed = true;
          scene.count('link');
        }
        send(calls);
      };
      return link;
    };
    const apiKey = world.pick([() => scene.key, () => this.pause(5).then(() => scene.key)]);
    const url = HOSTS.slice(world.pick([0, 1])).map((host) => `http://${host}`);
    const options = { url, apiKey, transport: counted, timeoutMs: this.timeoutMs };
    this.client = new Holdfast(options, this.machine.host());
  }

  /**
   * Runs for this long, then either closes the client with calls in flight, or ends its calls and
   * expects to exit.
   */
  async run(ms: number): Promise<void> {
    const scene = this.scene;
    const tasks = Promise.all(Array.from({ length: TASKS }, () => this.work()));
    await this.pause(ms);
    if (scene.world.random() < 0.5) {
      this.stopper.abort();
      await tasks;
      await Promise.all(this.renewals);
      await this.expectExit();
    }
    this.isClosed = true;
    await this.within(GRACE_MS + FINISH_MS, this.client.close());
    this.stopper.abort();
    await Promise.all([tasks, ...this.renewals]);
    await this.pause(1);
    scene.check(this.machine.openHandles === 0, 'a timer or a socket remains after close()');
    scene.count('close');
  }

  private async expectExit(): Promise<void> {
    const machine = this.machine;
    const exited = async (): Promise<void> => {
      for (let i = 0; i < 100 && !machine.wouldExit; i++) await this.pause(REST_MS / 10);
    };
    await this.within(LINGER_AGAIN_MS + 2 * TICK_MS, exited());
    this.scene.count('exit');
  }

  private async work(): Promise<void> {
    const { world } = this.scene;
    const hold = (): Promise<void> => this.hold(this.client);
    const tasks = [
      hold,
      hold,
      hold,
      () => this.outliveRenewal(),
      () => this.useSession(),
      () => this.watch(),
      () => this.read(),
    ];
    while (!this.stopper.signal.aborted) {
      await world
        .pick(tasks)()
        .catch((error: unknown) => this.expected(error));
      await this.pause(world.between(1, world.pick([100, 10_000])), this.stopper.signal);
    }
  }

  private expected(error: unknown): void {
    if (error instanceof DOMException && error.name === 'AbortError') return this.scene.count('abort');
    const codes = [...TIMEOUT_CODES, 'lock_held', 'wait_timeout', 'lock_lost', 'not_held', 'session_ended'];
    if (!(error instanceof HoldfastError)) throw error;
    if (this.isClosed) codes.push('closed');
    this.scene.check(codes.includes(error.code), `a call rejected with ${error.code}`);
    this.scene.count(error.code);
  }

  private async acquire(locks: Holdfast | Session, ttlMs: number | undefined): Promise<Lock> {
    const { world } = this.scene;
    const waitMs = world.pick([0, 5_000, 280_000, 700_000, Infinity]);
    const signal = this.signal(
      world.pick([world.between(0, 30), world.between(0, 60_000), Infinity, Infinity]),
    );
    const startedAt = world.now;
    try {
      const acquiring = locks.acquire(world.pick(NAMES), { ttlMs, waitMs, signal });
      return await this.within(waitMs + this.timeoutMs, acquiring);
    } catch (error) {
      const { code } = error as HoldfastError;
      const isEarly = world.now - startedAt < waitMs * 0.999 - TICK_MS;
      const isFinal = signal.aborted || code === 'closed' || code === 'session_ended';
      this.scene.check(isFinal || !isEarly, `a wait of ${waitMs} ms ended early with ${code}`);
      throw error;
    }
  }

  private async hold(locks: Holdfast | Session): Promise<void> {
    const scene = this.scene;
    const { world } = scene;
    const ttlMs = locks === this.client ? world.pick([2_000, 10_000, 60_000]) : undefined;
    const lock = await this.acquire(locks, ttlMs);
    scene.locks.set(lock.lockToken, lock);
    scene.count('grant');
    const isHeld = scene.service.holderOf(lock.name) === lock.lockToken;
    scene.check(isHeld || lock.remainingMs() === 0, 'a lock was returned that the service has freed');
    const changesTtl = ttlMs !== undefined && world.random() < 0.3;
    for (const newMs of changesTtl ? [world.pick([2_000, 60_000]), world.pick([2_000, 60_000])] : []) {
      world.after(world.between(0, 20_000), () => this.machine.run(() => this.renew(lock, newMs)));
    }
    const holdMs = world.between(0, world.pick([1_000, 30_000, 30_000, 600_000]));
    await this.pause(holdMs, this.stopper.signal, lock.signal);
    if (lock.signal.aborted && !this.isClosed) {
      scene.count('loss');
      const hadTime = ttlMs === 60_000 && !changesTtl && world.now > scene.troubleUntil + RECOVERY_MS;
      scene.check(!hadTime, 'a lock was lost although the service had been back for long');
    }
    await this.within(this.timeoutMs, lock.release());
  }

  /** Sets a long TTL while a copy of a shorter one is stuck, perhaps through a handle. */
  private async outliveRenewal(): Promise<void> {
    const { scene, client } = this;
    const { world } = scene;
    let lock = await client.acquire(`own-${world.random()}`, { signal: this.stopper.signal });
    try {
      scene.locks.set(lock.lockToken, lock);
      scene.jam(this.machine, 1);
      await lock.renew({ ttlMs: 15_000 });
      if (world.random() < 0.5) await lock.renew({ ttlMs: 300_000 });
      else lock = await client.adopt({ ...lock.detach(), ttlMs: 300_000 });
      scene.locks.set(lock.lockToken, lock);
      scene.count('late renewal');
      await this.pause(world.between(0, 300_000), this.stopper.signal, lock.signal);
    } finally {
      await releaseQuietly(lock);
    }
  }

  private renew(lock: Lock, ttlMs: number): void {
    if (lock.remainingMs() === 0) return;
    const renewing = this.within(lock.remainingMs(), lock.renew({ ttlMs }));
    this.renewals.push(renewing.catch((error: unknown) => this.expected(error)));
  }

  private async useSession(): Promise<void> {
    const { world } = this.scene;
    const opening = this.client.session({ ttlMs: world.pick([5_000, 30_000]) });
    const session = await this.within(this.timeoutMs, opening);
    this.scene.count('session');
    const holds = [1, 2].map(() => this.hold(session).catch((error: unknown) => this.expected(error)));
    await this.pause(world.between(0, world.pick([50, 120_000])), this.stopper.signal);
    await this.within(
      this.timeoutMs,
      session.end().catch(() => undefined),
    );
    await Promise.all(holds);
  }

  private async watch(): Promise<void> {
    const scene = this.scene;
    const { world, service } = scene;
    const name = world.pick(NAMES);
    const startedAt = world.now;
    const watchMs = world.between(0, 90_000);
    let expected = 0;
    world.after(watchMs - RECOVERY_MS, () => (expected = service.revisionOf(name)));
    let seen = -1;
    for await (const { revision } of this.client.watch(name, { signal: this.signal(watchMs) })) {
      scene.check(revision >= seen, 'a watch went back');
      seen = revision;
    }
    const isCalm = world.now - RECOVERY_MS > Math.max(startedAt, scene.troubleUntil);
    if (!isCalm || this.stopper.signal.aborted) return;
    scene.check(seen >= expected, 'a watch missed a change');
    scene.count('watch');
  }

  private async read(): Promise<void> {
    await this.within(this.timeoutMs, this.client.get(this.scene.world.pick(NAMES)));
  }

  /** Checks that the promise settles within this time, not counting pauses of the machine. */
  private async within<T>(ms: number, promise: Promise<T>): Promise<T> {
    const runningMs = (): number => this.scene.world.now - this.machine.pausedMs;
    const startedAt = runningMs();
    try {
      return await promise;
    } finally {
      const tookMs = runningMs() - startedAt;
      this.scene.check(tookMs <= ms * 1.001 + 2 * TICK_MS, `a call of at most ${ms} ms took ${tookMs} ms`);
    }
  }

  /** Aborts after this time, or when the program stops. */
  private signal(ms: number): AbortSignal {
    const aborter = new AbortController();
    void this.pause(ms, this.stopper.signal).then(() => aborter.abort());
    return aborter.signal;
  }

  /** Ends early when one of the signals aborts. The program goes on only while its machine runs. */
  private pause(ms: number, ...signals: AbortSignal[]): Promise<void> {
    return new Promise((resolve) => {
      const end = (): void => {
        for (const signal of signals) signal.removeEventListener('abort', end);
        this.machine.run(resolve);
      };
      if (signals.some(({ aborted }) => aborted)) return end();
      for (const signal of signals) signal.addEventListener('abort', end);
      if (ms < Infinity) this.scene.world.after(ms, end);
    });
  }
}
