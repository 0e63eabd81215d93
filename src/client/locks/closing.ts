/**
 * Closes a client without handing on a lock whose work is still running.
 *
 *   calls fail, signals abort ─► grace: holders release or keep ─► unused locks are released, `close` returns
 *     ─► locks in use are renewed until their holders release them ─► disconnected
 *
 * A running firing is awaited like any lock in use, but it is not lost: it renews itself as before.
 * After the grace period, nothing here keeps the process alive.
 */
import { Multimap } from '../collections/multimap.ts';
import { type LossReason, quote } from '../errors.ts';
import type { Host } from '../transport/host.ts';
import { GRACE_MS, TTL_MS } from '../limits.ts';
import { BackgroundCall, type Call, FinalCall } from '../transport/call.ts';
import type { Connections } from '../transport/connection.ts';

export interface CloseOptions {
  /**
   * If false, locks and sessions that their holders don't release within the grace period expire with their
   * TTL, even if they are in use. Running firings are then lost too. Default true.
   */
  readonly release?: boolean | undefined;
  /**
   * How long `close` waits for firings to finish, and for other holders to stop their work and release:
   * 0–86,400,000 ms. By default it waits 2,000 ms, and only for locks that are in use: those inside `using` or
   * `once`, and those whose holder has ever checked for a loss. With `release: false` the default is 0.
   */
  readonly graceMs?: number | undefined;
}

/** What a closing client needs of a `Claim`. @internal */
export interface Closable {
  readonly name: string;
  readonly token: string;
  /** What keeps it alive: its session, or itself. `trustedTtlMs` is limited by the TTLs of late renewals. */
  readonly renewer: Closable & Readonly<{ renewOp: number; renewsItself: boolean; trustedTtlMs: number }>;
  /** Whether work runs under the lock in `using`, or its holder has ever checked for a loss. */
  readonly isInUse: boolean;
  readonly isFiring: boolean;
  readonly isLostToClose: boolean;
  readonly isReleased: boolean;
  /** Whether the end of its session is as good as a release. */
  readonly needsNoRelease?: boolean;
  /** Calls no listener. */
  lose(reason: LossReason): void;
  release(): Promise<void>;
}

/** @internal */
export class Closing {
  readonly done: Promise<void>;
  isGraceOver = false;
  readonly #host: Host;
  readonly #connection: Connections;
  /** The locks whose holders have yet to release them, by the claims that renew them and by their own tokens. */
  readonly #awaited = new Multimap<Closable['renewer'], Closable>();
  readonly #byToken = new Map<string, Closable>();
  /** Called when no lock is awaited any more. */
  #emptied: (() => void) | undefined;
  #stopRenewing: (() => void) | undefined;

  /**
   * The caller must signal the losses among `held` in the same turn.
   * @param recording the claims whose keep or outcome is on its way to the service
   */
  constructor(
    host: Host,
    connection: Connections,
    held: readonly Closable[],
    recording: ReadonlySet<Closable>,
    options: CloseOptions,
  ) {
    this.#host = host;
    this.#connection = connection;
    this.done = Promise.resolve().then(() => this.#run(held, recording, options));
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
        if (this.isGraceOver) void renewer.release();
      }
    }
    if (this.#awaited.size === 0) this.#emptied?.();
  }

  async #run(
    held: readonly Closable[],
    recording: ReadonlySet<Closable>,
    { release, graceMs }: CloseOptions,
  ): Promise<void> {
    const waitMs = graceMs ?? (release === false ? 0 : GRACE_MS);
    const awaitOnly = (isAwaited: (lock: Closable) => boolean): void => {
      for (const renewer of this.#awaited.keys()) this.#drop(renewer);
      for (const lock of [...held.filter((one) => !one.isReleased && isAwaited(one)), ...recording])
        this.#await(lock);
    };
    awaitOnly((lock) => lock.isInUse || Boolean(graceMs));
    if (waitMs > 0) await this.#grace(waitMs);
    // Work may watch only its session's signal.
    awaitOnly(({ isInUse, renewer }) => isInUse || (renewer.isInUse && !renewer.isReleased));
    this.isGraceOver = true;
    for (const { name, isFiring, isLostToClose, isReleased } of held)
      if (isFiring && !isLostToClose && !isReleased) this.#host.warn?.(stillRunning(name));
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

  async #grace(waitMs: number): Promise<void> {
    if (this.#awaited.size === 0) return;
    const timer = (this.#host.afterGrace ?? this.#host.after)(waitMs, () => this.#emptied?.());
    this.#renew();
    await new Promise<void>((resolve) => (this.#emptied = resolve));
    timer.cancel();
    this.#stopRenewing?.();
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
