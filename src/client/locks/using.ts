/**
 * Runs work under a lock. Nested re-entrant calls share one `Use`, which they find through the async
 * context. The call that ends last releases the lock.
 */
import type { AcquireOptions } from '../acquire-options.ts';
import { badRequest, HoldfastError, LockLostError, quote, sessionBound } from '../errors.ts';
import { checkAcquireOptions, keepMsOf, paramsOf, wrong } from '../options.ts';
import { isNode } from '../runtime.ts';
import { PLAIN_PARAMS } from '../transport/call.ts';
import { releaseQuietly, report, withValue } from './disposal.ts';
import type { HeldLock } from './held-lock.ts';
import type { Keeper } from './keeper.ts';
import type { Lock } from './lock.ts';
import { BoundClaim } from './session-claim.ts';

export interface UsingOptions extends AcquireOptions {
  /**
   * After `work` has succeeded, leaves the lock held for this long, so that nobody repeats the work:
   * 1,000–86,400,000 ms. After a failure or a loss, also by `close`, it is released at once. Default 0.
   *
   * If the service can't be reached then, the call rejects although the work is done.
   */
  readonly keepMs?: number | undefined;
  /**
   * If this call runs inside the `work` of another re-entrant `using` for the same lock and client, it
   * shares that lock instead of acquiring it. Both calls need the option. Not available in browsers.
   *
   * The outer call's TTL, owner and metadata apply, and the call that ends last releases the lock. Inner
   * calls that run concurrently do not exclude each other. One may ask for `shared` inside `exclusive`. Any
   * other change of mode or limit is a `mode_conflict`, and so are more `permits`, `downgrade` and `detach`
   * while calls share the lock.
   */
  readonly reentrant?: boolean | undefined;
}

export type Work<T> = (lock: Lock) => Promise<T> | T;

/** @internal */
export function checkWork(argument: string, work: unknown): void {
  if (typeof work !== 'function') throw wrong(argument, 'a function', work);
  if (isGenerator(work))
    throw badRequest(`${argument} must not be a generator function, whose body would not run`);
}

/** Whether this is a generator or a generator function, async or not. @internal */
export function isGenerator(value: unknown): boolean {
  return /^\[object (Async)?Generator(Function)?]$/.test(Object.prototype.toString.call(value));
}

/** The client or session that acquires the lock. @internal */
export interface LockSource {
  readonly keeper: Keeper;
  readonly isSession: boolean;
  acquire(options: AcquireOptions): Promise<Lock>;
}

/** One acquired lock, and the calls that work under it. */
interface Use {
  readonly lock: HeldLock;
  readonly options: AcquireOptions;
  /** The longest `keepMs` of the calls that succeeded. */
  keepMs: number;
}

/** The part of `AsyncLocalStorage` that is used here. It stores the uses around the running code. */
interface Context {
  getStore(): readonly Use[] | undefined;
  run<T>(uses: readonly Use[], run: () => T): T;
}

let context: Context | undefined;

/** @internal */
export async function using<T>(
  { keeper, isSession, acquire }: LockSource,
  name: string,
  given: UsingOptions,
  work: Work<T>,
): Promise<T> {
  const keepMs = keepMsOf(given?.keepMs);
  const reentrant = given?.reentrant ?? false;
  if (typeof reentrant !== 'boolean') throw wrong('reentrant', 'true or false', reentrant);
  const options = (given?.keepMs ?? given?.reentrant) === undefined ? given : acquireOptionsOf(given);
  const inherited = (reentrant && contextOf().getStore()) || [];
  // A task can outlive the call that started it, and still has that call's context.
  const around = inherited.filter(({ lock }) => lock.claim.users > 0);
  let use = around.find(({ lock }) => lock.claim.keeper === keeper && lock.name === keeper.nameOf(name));
  if (keepMs > 0 && (use ? use.lock.claim instanceof BoundClaim : isSession)) throw sessionBound();
  if (use) checkNested(use, options);
  else {
    use = { lock: (await acquire(options)) as HeldLock, options, keepMs: 0 };
    around.push(use);
  }
  return run(use, keepMs, reentrant ? (lock) => context!.run(around, () => work(lock)) : work);
}

function acquireOptionsOf({
  keepMs: _keepMs,
  reentrant: _reentrant,
  ...options
}: UsingOptions): AcquireOptions {
  return options;
}

/**
 * Created at the first re-entrant call, because it slows down all promises of the process on some versions
 * of Node. An import of the module would break browser bundles.
 */
function contextOf(): Context {
  const hooks = isNode && globalThis.process.getBuiltinModule?.('node:async_hooks');
  if (!hooks) throw badRequest('reentrant needs AsyncLocalStorage, which this runtime lacks');
  return (context ??= new hooks.AsyncLocalStorage<readonly Use[]>());
}

/** Throws unless the outer lock is still held, and excludes everyone whom the nested call would exclude. */
function checkNested({ lock, options: outer }: Use, options: AcquireOptions): void {
  checkAcquireOptions(options);
  paramsOf(options, PLAIN_PARAMS);
  options.signal?.throwIfAborted();
  lock.assertHeld();
  const isShared = outer.mode === 'shared' || (lock.claim.mayBeDowngraded && outer.mode !== 'semaphore');
  if (options.limit !== outer.limit || (isShared && options.mode !== 'shared')) {
    throw new HoldfastError('mode_conflict', `The outer call holds ${quote(lock.name)} in another mode`);
  }
  if ((options.permits ?? 1) > (outer.permits ?? 1)) {
    throw new HoldfastError('mode_conflict', `The outer call holds fewer permits of ${quote(lock.name)}`);
  }
}

async function run<T>(use: Use, keepMs: number, work: Work<T>): Promise<T> {
  const { lock } = use;
  const { claim } = lock;
  claim.isInBlock = true;
  claim.users++;
  let value: T;
  try {
    value = await work(lock);
  } catch (error) {
    const failure = lossOr(error, lock);
    if (failure instanceof LockLostError) report(claim);
    if (--claim.users === 0) await end(use).catch(() => undefined);
    throw failure;
  }
  const isHeld = claim.isDetached || lock.remainingMs() > 0;
  const loss = isHeld ? undefined : withValue(report(claim), value);
  if (isHeld) use.keepMs = Math.max(use.keepMs, keepMs);
  if (--claim.users === 0) {
    await end(use).catch((error: unknown) => {
      throw loss ?? withValue(error, value);
    });
  }
  if (loss) throw loss;
  return value;
}

/** Work may have failed because its lock was lost. The loss is then the error, and the failure its cause. @internal */
export function lossOr(failure: unknown, lock: HeldLock): unknown {
  if (failure instanceof LockLostError) {
    // It was a nested call's work that returned, not this one.
    const { lock: name, reason, workReturned } = failure;
    return workReturned ? new LockLostError(name, reason, { cause: failure }) : failure;
  }
  const loss = lock.remainingMs() === 0 && lock.claim.loss;
  return loss ? new LockLostError(lock.name, loss.reason, { cause: failure }) : failure;
}

/** A failed release only delays the next holder. A failed keep lets the work run again, so it is reported. */
function end({ lock, keepMs }: Use): Promise<void> {
  return keepMs === 0 ? releaseQuietly(lock) : lock.release({ keepMs });
}
