/**
 * Closes a client. A close signals the loss of a lock, but never shortens it.
 *
 *   standbys and leaderships end ─► running firings finish ─► calls fail, signals abort ─► holders release or keep
 *     ─► locks outside blocks get a last renewal ─► the last lock is released or expires ─► disconnected
 *
 * One grace period covers the waits for firings and for holders. When it ends, `close` returns, and the remaining
 * steps follow in the background.
 * After the grace period, nothing here keeps the process alive.
 */
import { Multimap } from '../collections/multimap.ts';
import { type LossReason, quote } from '../errors.ts';
import type { Host } from '../transport/host.ts';
import { GRACE_MS, LOGGED_NAMES_MAX, TTL_MS } from '../limits.ts';
import { BackgroundCall, type Call, FinalCall } from '../transport/call.ts';
import type { Connections } from '../transport/connection.ts';
import type { Timer } from '../timers.ts';

export interface CloseOptions {
  /**
   * How long `close` waits for firings to finish, and then for holders to stop their work and release:
   * 0–86,400,000 ms for both. Default 2,000, or 0 with `release: false`.
   */
  readonly graceMs?: number | undefined;
  /**
   * Releases the locks and sessions that would be left to expire, even if their holders are still working. Use it
   * for a lock that is held for the life of the process, or in a test. Unless you set `graceMs`, `close` then waits
   * only for `using`, `once` and campaigns, whose locks it never releases.
   */
  readonly releaseLocks?: boolean | undefined;
  /**
   * If false, the client disconnects after the grace period, so that even the locks of `using` and campaigns expire.
   * Running firings are lost at once.
   */
  readonly release?: boolean | undefined;
}

/** What a closing client needs of a `Claim`. @internal */
export interface Closable {
  /** Empty for a session. */
  readonly name: string;
  readonly token: string;
  /** What keeps it alive: its session, or itself. `trustedTtlMs` is limited by the TTLs of late renewals. */
  readonly renewer: Closable & Readonly<{ renewOp: number; renewsItself: boolean; trustedTtlMs: number }>;
  /** Whether the client runs the work under it, and so releases it when that ends. */
  readonly isInBlock: boolean;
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

type Renewer = Closable['renewer'];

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
  /**
   * The locks that the service still holds, by the claims that renew them and by their own tokens. A session that had
   * no locks when it was told of the close counts as its own lock.
   */
  readonly #held = new Multimap<Renewer, Closable>();
  readonly #byToken = new Map<string, Closable>();
  /** The locks for which the grace period lasts. */
  #awaited = new Set<Closable>();
  /** The renewers that are left to expire, with their last renewals. They are gone by `until`. */
  readonly #expiring = new Map<Renewer, { readonly call: Call | undefined; until: number }>();
  /** Called when a lock has ended, and when the grace period does. */
  #changed: (() => void) | undefined;
  /** Whether the last wait is over, and the client stays open only for the locks that are still held. */
  #isLingering = false;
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
    for (const lock of leaderships) this.#add(lock);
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
      this.#remove(lock);
      if (!this.#held.has(renewer)) {
        this.#drop(renewer);
        // A session ends with the release of its last lock, unless a firing may still use it.
        if (lock.isReleased && !this.#deferred && this.#options.release !== false) void renewer.release();
      }
    }
    this.#changed?.();
  }

  #endGrace(): void {
    this.#timer = undefined;
    if (!this.#deferred) return this.#changed?.();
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
    for (const renewer of this.#held.keys()) this.#drop(renewer);
    for (const lock of [...ended, ...held]) if (!lock.isReleased) this.#add(lock);
    for (const lock of this.#client.recording) this.#add(lock);
    this.done = Promise.resolve().then(() => this.#run());
    this.#connection.beginClosing();
    this.#client.loseToClose(held);
  }

  async #run(): Promise<void> {
    const { release, releaseLocks, graceMs } = this.#options;
    // Calls that were just granted or failed must first mark their blocks, or release what reached no caller.
    if (this.#held.size > 0) await new Promise<void>((resolve) => this.#host.atTurnEnd(resolve));
    const awaitsAll = !releaseLocks || graceMs !== undefined;
    this.#awaited = new Set(this.#locks().filter((lock) => awaitsAll || !isLeftOver(lock)));
    if (this.#timer && this.#awaited.size > 0) {
      this.#renew();
      await new Promise<void>((resolve) => {
        this.#changed = () => (!this.#timer || this.#awaited.size === 0) && resolve();
      });
    }
    this.#timer?.cancel();
    this.#stopRenewing?.();
    if (release === false) for (const renewer of this.#held.keys()) this.#drop(renewer);
    else if (releaseLocks) for (const renewer of this.#held.keys()) this.#releaseLeftOver(renewer);
    this.isGraceOver = true;
    if (this.#held.size === 0) return this.#connection.finish();
    this.#changed = () => {
      if (this.#held.size > 0) return;
      this.#stopRenewing?.();
      void this.#connection.finish();
    };
    this.#isLingering = true;
    this.#renew();
    await this.#connection.drain();
    const left = this.#locks().filter(isLeftOver);
    if (left.length > 0) this.#host.warn?.(leftToExpire(left));
  }

  #releaseLeftOver(renewer: Renewer): void {
    const locks = this.#held.get(renewer);
    const endsNow = locks.every(isLeftOver);
    // The end of a session releases all its locks with one request, but starts their lock delays.
    for (const lock of locks) if (isLeftOver(lock) && !(endsNow && lock.needsNoRelease)) void lock.release();
    if (endsNow) void renewer.release();
  }

  #locks(): Closable[] {
    return this.#held.keys().flatMap((renewer) => this.#held.get(renewer));
  }

  #add(lock: Closable): void {
    // A session comes after its locks.
    if (lock === lock.renewer && this.#held.has(lock.renewer)) return;
    this.#held.add(lock.renewer, lock);
    this.#byToken.set(lock.renewer.token, lock.renewer).set(lock.token, lock);
  }

  #remove(lock: Closable): void {
    this.#held.delete(lock.renewer, lock);
    this.#byToken.delete(lock.token);
    this.#awaited.delete(lock);
  }

  #drop(renewer: Renewer): void {
    for (const lock of this.#held.get(renewer)) this.#remove(lock);
    this.#byToken.delete(renewer.token);
    const call = this.#expiring.get(renewer)?.call;
    if (call) this.#connection.forget(call);
    this.#expiring.delete(renewer);
  }

  #renew(): void {
    this.#stopRenewing?.();
    const lost = this.#held.keys().filter(({ isLostToClose, isReleased }) => isLostToClose && !isReleased);
    const ttlMs = lost.reduce((least, renewer) => Math.min(least, renewer.trustedTtlMs), TTL_MS);
    const now = this.#host.now();
    const calls: Call[] = [];
    const timer = this.#host.after(ttlMs / 3, () => this.#renew());
    timer.unref?.();
    this.#stopRenewing = () => {
      timer.cancel();
      for (const call of calls) this.#connection.forget(call);
    };
    for (const renewer of lost) {
      const expiring = this.#expiring.get(renewer);
      if (expiring) {
        if (now >= expiring.until) this.ended(renewer.token);
      } else if (this.#isLingering && this.#held.get(renewer).every(isLeftOver)) {
        const until = now + renewer.trustedTtlMs;
        const call = renewer.renewsItself ? this.#send(renewer, until) : undefined;
        this.#expiring.set(renewer, { call, until });
      } else if (renewer.renewsItself) calls.push(this.#send(renewer, now + ttlMs));
    }
  }

  /** The holders count their locks as lost already, so a response matters only for how long the client stays open. */
  #send(renewer: Renewer, giveUpAt: number): Call {
    const { renewOp, name, token } = renewer;
    const call = new (this.isGraceOver ? BackgroundCall : FinalCall)(renewOp, name, token, giveUpAt);
    call.responded = ({ status, receivedAt }) => {
      const expiring = this.#expiring.get(renewer);
      if (status === 410 && this.isGraceOver && !renewer.isReleased) this.ended(token);
      else if (status === 200 && expiring) expiring.until = receivedAt + renewer.trustedTtlMs;
    };
    this.#connection.submit(call);
    return call;
  }
}

/** Whether only its holder can end it. A released one is still held while its keep or outcome is on its way. */
function isLeftOver({ isInBlock, isReleased }: Closable): boolean {
  return !isInBlock && !isReleased;
}

function leftToExpire(locks: readonly Closable[]): string {
  const names = locks.slice(0, LOGGED_NAMES_MAX).map(({ name }) => (name ? quote(name) : 'a session'));
  const more = locks.length > names.length ? ` and ${locks.length - names.length} more` : '';
  return `The client has closed, and these locks are left to expire: ${names.join(', ')}${more}. Release them first, or close with releaseLocks.`;
}

function stillRunning(job: string): string {
  return `The client has closed while the job ${quote(job)} is still running. If the process exits first, its firing can run again.`;
}
