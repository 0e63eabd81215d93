/**
 * `import { Holdfast } from 'holdfast/client'`
 *
 * All durations are in milliseconds, and their names end in `Ms`.
 *
 * @module holdfast/client
 */
export {
  type AdoptOptions,
  type ClaimTokens,
  type ForceOptions,
  Holdfast,
  type HoldfastOptions,
  type Renewed,
  type WatchOptions,
} from './holdfast.ts';
export type { ApiKey } from './transport/api-key.ts';
export type { AcquireOptions } from './acquire-options.ts';
export type { Lock, LockEvent, LockHandle, ReleaseOptions, RenewOptions } from './locks/lock.ts';
export type { CloseOptions } from './locks/closing.ts';
export type { UsingOptions } from './locks/using.ts';
export type { OnceOptions, OnceResult } from './once.ts';
export type { Leadership } from './locks/election.ts';
export type { LockGroup } from './locks/group.ts';
export type { Semaphore } from './locks/locks.ts';
export type { Session, SessionOptions } from './locks/session.ts';
export type { ListOptions, LockPage } from './listing.ts';
export type { Holder, LockMode, LockState, Verdict } from './protocol/response.ts';
export type { OpenTransport } from './transport/link.ts';
export type { Span, Tracer } from './locks/telemetry.ts';
export {
  HoldfastError,
  LockHeldError,
  LockLostError,
  lossOf,
  type LossReason,
  UnavailableError,
  WaitTimeoutError,
} from './errors.ts';
