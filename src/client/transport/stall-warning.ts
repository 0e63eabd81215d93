/**
 * Warns when waits and watches make no progress. They may retry for ever, so a wrong URL or a full service would
 * otherwise look like a busy lock, or like one that never changes.
 */
import { type HoldfastError, quote } from '../errors.ts';
import * as Op from '../protocol/ops.ts';
import { type Call, isUnconfirmed } from './call.ts';
import type { OpenCalls } from './calls/open-calls.ts';
import type { Host } from './host.ts';

/** Of one outage. More make the client forget the earlier ones. */
const REASONS_MAX = 64;

/** A time in which waits or watches have no server. */
interface Outage {
  readonly warnAt: number;
  /** The reasons since `warnAt`, and whether each has had its warning. */
  readonly reasons: Map<string, boolean>;
}

export class StallWarning {
  readonly #host: Host;
  readonly #open: OpenCalls;
  readonly #afterMs: number;
  #outage: Outage | undefined;
  /** One wait or watch that no server has accepted. It stands for all others, so that they cause one warning. */
  #stalled: { readonly call: Call; warnAt: number } | undefined;

  constructor(host: Host, open: OpenCalls, afterMs: number) {
    this.#host = host;
    this.#open = open;
    this.#afterMs = afterMs;
  }

  /** The call was rejected and will be retried, or its response is outstanding. */
  unconfirmed(call: Call): void {
    const now = this.#host.now();
    if (call.op === Op.watch || call.waitUntil > now) this.#stalled ??= { call, warnAt: now + this.#afterMs };
  }

  confirmed(call: Call): void {
    if (this.#stalled?.call === call) this.#stalled = undefined;
  }

  /** An attempt to connect has failed. Its reason may differ from those of other attempts between two ticks. */
  failed({ message, cause }: HoldfastError): void {
    if (!this.#outage || this.#host.now() < this.#outage.warnAt) return;
    const { reasons } = this.#outage;
    const reason = cause instanceof Error && cause.message ? `${message} (${cause.message})` : message;
    if (reasons.has(reason)) return;
    if (reasons.size >= REASONS_MAX) reasons.clear();
    reasons.set(reason, false);
  }

  /** `outage` says why the client has no server. */
  tick(now: number, outage: HoldfastError | undefined, holdsLocks: boolean): void {
    if (outage && this.#open.hasWaits(now)) return this.#checkOutage(now, outage, holdsLocks);
    this.#outage = undefined;
    if (!this.#stalled) return;
    const { call, warnAt } = this.#stalled;
    if (!this.#open.has(call) || call.isDeferred || !isUnconfirmed(call)) return this.confirmed(call);
    if (now < warnAt) return;
    this.#stalled.warnAt = Infinity;
    const what = `The ${call.op === Op.watch ? 'watch of' : 'wait for'} ${quote(call.name)}`;
    this.#warn(`${what} has not been accepted (${call.rejection?.message ?? 'no response'})`);
  }

  #checkOutage(now: number, error: HoldfastError, holdsLocks: boolean): void {
    this.#stalled = undefined;
    const { reasons } = (this.#outage ??= {
      warnAt: now + this.#afterMs,
      reasons: new Map<string, boolean>(),
    });
    this.failed(error);
    // A write to a full stderr blocks the event loop, which must not delay the signals of locks that are about to end.
    if (holdsLocks) return;
    for (const [reason, hasWarned] of reasons) {
      reasons.set(reason, true);
      if (!hasWarned) this.#warn(reason);
    }
  }

  #warn(problem: string): void {
    this.#host.warn?.(`${problem}. The client keeps trying.`);
  }
}
