/**
 * Closes a client without handing on a lock whose work is still running.
 *
 *   standbys and leaderships end ─► running firings finish ─► calls fail, signals abort ─► holders release or keep
 *     ─► unused locks are released ─► locks in use are renewed until their holders release them ─► disconnected
 *
 * One grace period covers the waits for firings and for holders. When it ends, `close` returns, and the remaining
 * steps follow in the background.
 * After the grace period, nothing here keeps the process alive.
 */
import { Multimap } from '../collections/multimap.ts';
import { type LossReason, quote } from '../errors.ts';
import type { Host } from '../transport/host.ts';
import { GRACE_MS, TTL_MS } from '../limits.ts';
import { BackgroundCall, type Call, FinalCall } from '../transport/call.ts';
import type { Connections } from '../transport/connection.ts';
import type { Timer } from '../timers.ts';

export interface CloseOptions {
  /**
   * If false, locks and sessions that their holders don't release within the grace period expire with their
   * TTL, even if they are in use. Running firings are then lost too. Default true.
   */
  readonly release?: boolean | undefined;
  /**
   * How long `close` waits for firings to finish, and then for other holders to stop their work and release:
   * 0–86,400,000 ms for both. By default it waits 2,000 ms, and only for locks that are in use: those inside `using` or
   * `once`, those whose holder has ever checked for a loss, and those granted after `close` was called. With
   * `release: false` the default is 0.
   */
  readonly graceMs?: number | undefined;
}

/** What a closing client needs of a `Claim`. @internal */
export interface Closable {
  readonly name: string;
  readonly token: string;
  /** What keeps it alive: its session, or itself. `trustedTtlMs` is limited by the TTLs of late renewals. */
  readonly renewer: Closable & Readonly<{ renewOp: number; renewsItself: boolean; trustedTtlMs: number }>;
  /** Whether it was granted during the close, work runs under it in `using`, or its holder has checked for a loss. */
  readonly isInUse: boolean;
  readonly isFiring: boolean;
  readonly isLeadership: boolean;
  readonly isLostToClose: boolean;
  readonly isReleased: boolean;
  /** Whether the end of its session is as good as a release. */
  readonly needsNoRelease?: boolean;
  /** Calls no listener. */
  lose(reason: LossReason): void;
  release(): Promise<void>;
}

/** What a close needs of the `Keeper`. @internal */
interface Client {
  readonly host: Host;
  readonly connection: Connections;
  readonly firings: ReadonlySet<Closable>;
  /** The claims whose keep or outcome is on its way to the service. */
  readonly recording: ReadonlySet<Closable>;
  /** Each session comes after its locks, so that they are lost as `closed` too. */
  held(): Closable[];
  loseToClose(locks: readonly Closable[]): void;
}

/** @internal */
export class Closing {
  done!: Promise<void>;
  isGraceOver = false;
  readonly #client: Client;
  readonly #options: CloseOptions;
  readonly #host: Host;
  readonly #connection: Connections;
  /** Runs until the grace period ends. */
  #timer: Timer | undefined;
  /** Set while firings run: they and the leaderships, and the function that lets `close` return. */
  #deferred: { readonly held: Closable[]; readonly resolve: (done?: Promise<void>) => void } | undefined;
  /** The locks whose holders have yet to release them, by the claims that renew them and by their own tokens. */
  readonly #awaited = new Multimap<Closable['renewer'], Closable>();
  readonly #byToken = new Map<string, Closable>();
  /** Called when no lock is awaited any more. */
  #emptied: (() => void) | undefined;
  #stopRenewing: (() => void) | undefined;

  constructor(client: Client, options: CloseOptions) {
    this.#client = client;
    this.#options = options;
    this.#host = client.host;
    this.#connection = client.connection;
  }

  begin(): void {
    const { release, graceMs } = this.#options;
    const { firings } = this.#client;
    const waitMs = graceMs ?? (release === false ? 0 : GRACE_MS);
    if (waitMs > 0) this.#timer = (this.#host.afterGrace ?? this.#host.after)(waitMs, () => this.#endGrace());
    if (release === false || firings.size === 0) return this.#endCalls([]);
    const leaderships = this.#client.held().filter((lock) => lock.isLeadership);
    this.done = new Promise((resolve) => (this.#deferred = { held: [...firings, ...leaderships], resolve }));
    for (const lock of leaderships) this.#await(lock);
    this.#connection.endStandbys();
    this.#client.loseToClose(leaderships);
    this.#renew();
    if (waitMs === 0) this.#endGrace();
  }

  /** Goes on with a close that has waited for this. */
  firingsEnded(): void {
    if (!this.#deferred) return;
    const { held, resolve } = this.#deferred;
    this.#deferred = undefined;
    this.isGraceOver = false;
    this.#endCalls(held);
    resolve(this.done);
  }

  /** Whether the service still holds the lock for its holder, as far as the client knows. */
  covers(lock: Closable): boolean {
    return !this.isGraceOver || this.#byToken.has(lock.token);
  }

  /** The holder or the service has ended the claim or session with this token. */
  ended(token: string): void {
    const lock = this.#byToken.get(token);
    if (!lock) return;
    const { renewer } = lock;
    if (lock === renewer) this.#drop(renewer);
    else {
      this.#byToken.delete(token);
      this.#awaited.delete(renewer, lock);
      // A session that only served its locks ends with the last one.
      if (!this.#awaited.has(renewer)) {
        this.#byToken.delete(renewer.token);
        if (this.isGraceOver && !this.#deferred) void renewer.release();
      }
    }
    if (this.#awaited.size === 0) this.#emptied?.();
  }

  #endGrace(): void {
    this.#timer = undefined;
    if (!this.#deferred) return this.#emptied?.();
    this.isGraceOver = true;
    this.#renew();
    for (const { name } of this.#client.firings) this.#host.warn?.(stillRunning(name));
    // The process may exit next, so the releases of the standbys are sent. Other open calls may be the job's.
    this.#connection.flush();
    this.#deferred.resolve();
  }

  /** @param ended the locks that have ended since `close` was called, whose holders may not have released them */
  #endCalls(ended: readonly Closable[]): void {
    const held = this.#client.held();
    this.done = Promise.resolve().then(() => this.#run([...ended, ...held]));
    this.#connection.beginClosing();
    this.#client.loseToClose(held);
  }

  async #run(held: readonly Closable[]): Promise<void> {
    const { release, graceMs } = this.#options;
    const { recording } = this.#client;
    const awaitOnly = (isAwaited: (lock: Closable) => boolean): void => {
      for (const renewer of this.#awaited.keys()) this.#drop(renewer);
      for (const lock of [...held.filter((one) => !one.isReleased && isAwaited(one)), ...recording])
        this.#await(lock);
    };
    awaitOnly((lock) => lock.isInUse || Boolean(graceMs));
    if (this.#timer && this.#awaited.size > 0) {
      this.#renew();
      await new Promise<void>((resolve) => (this.#emptied = resolve));
    }
    this.#timer?.cancel();
    this.#stopRenewing?.();
    // Work may watch only its session's signal.
    awaitOnly(({ isInUse, renewer }) => isInUse || (renewer.isInUse && !renewer.isReleased));
    this.isGraceOver = true;
    if (release === false) for (const renewer of this.#awaited.keys()) this.#drop(renewer);
    else for (const lock of held) if (this.#isLeftOver(lock)) void lock.release();
    if (this.#awaited.size === 0) return this.#connection.finish();
    this.#emptied = () => {
      this.#stopRenewing?.();
      void this.#connection.finish();
    };
    const drained = this.#connection.drain();
    this.#renew();
    return drained;
  }

  #isLeftOver(lock: Closable): boolean {
    return !this.covers(lock) && (!lock.needsNoRelease || this.covers(lock.renewer));
  }

  #await(lock: Closable): void {
    this.#awaited.add(lock.renewer, lock);
    this.#byToken.set(lock.renewer.token, lock.renewer).set(lock.token, lock);
  }

  #drop(renewer: Closable['renewer']): void {
    this.#byToken.delete(renewer.token);
    for (const lock of this.#awaited.get(renewer)) {
      this.#byToken.delete(lock.token);
      this.#awaited.delete(renewer, lock);
    }
  }

  /** The holders count their locks as lost already, so a response matters only if it says that a claim is gone. */
  #renew(): void {
    this.#stopRenewing?.();
    const renewed = this.#awaited
      .keys()
      .filter(({ isLostToClose, renewsItself, isReleased }) => isLostToClose && renewsItself && !isReleased);
    const ttlMs = renewed.reduce((least, renewer) => Math.min(least, renewer.trustedTtlMs), TTL_MS);
    const giveUpAt = this.#host.now() + ttlMs;
    const calls = renewed.map((renewer): Call => {
      const { renewOp, name, token } = renewer;
      const call = new (this.isGraceOver ? BackgroundCall : FinalCall)(renewOp, name, token, giveUpAt);
      call.responded = ({ status }) =>
        status === 410 && this.isGraceOver && !renewer.isReleased && this.ended(token);
      this.#connection.submit(call);
      return call;
    });
    const timer = this.#host.after(ttlMs / 3, () => this.#renew());
    timer.unref?.();
    this.#stopRenewing = () => {
      timer.cancel();
      for (const call of calls) this.#connection.forget(call);
    };
  }
}

function stillRunning(job: string): string {
  return `The client has closed while the job ${quote(job)} is still running. If the process exits first, its firing can run again.`;
}
