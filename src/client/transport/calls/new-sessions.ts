/**
 * Paces the acquires of new sessions (docs/internals/clients.md#new-sessions). Each takes the service several steps
 * that its admission doesn't see, so tens of thousands at once would crowd out the keep-alives.
 *
 *   deferred ─its turn─► counted ─response, end, NEW_ACQUIRE_MS─► free
 *
 * New work on one lock keeps its order: a call that is sent takes the deferred ones before it along.
 */
import { Queue } from '../../collections/heap.ts';
import { NEW_ACQUIRE_MS, NEW_ACQUIRES_MAX, NEW_SESSION_ACQUIRES } from '../../limits.ts';
import * as Op from '../../protocol/ops.ts';
import type { Call } from '../call.ts';
import type { Host } from '../host.ts';

/** The calls whose result depends on an earlier acquire. The others name a claim that has been granted. */
const ORDERED: readonly number[] = [Op.acquire, Op.get, Op.watch, Op.force];

interface Pace {
  /** The session is new until this is 0. */
  responsesLeft: number;
  counted: number;
  readonly deferred: Queue<Call>;
}

export class NewSessions {
  readonly #host: Host;
  readonly #send: (call: Call) => void;
  readonly #paces = new WeakMap<object, Pace>();
  /** When each acquire stops counting. */
  readonly #counted = new Map<Call, number>();
  /** The sessions whose own bound lets them send a deferred acquire, by its serial number. */
  readonly #turns = new Queue<Pace>();
  readonly #deferredByName = new Map<string, Queue<Call>>();
  #isServing = false;

  constructor(host: Host, send: (call: Call) => void) {
    this.#host = host;
    this.#send = send;
  }

  /** Sends any call, now or in its turn. */
  submit(call: Call): void {
    const pace = this.#paceOf(call);
    if (!pace || !this.#mustDefer(pace)) return this.#sendInOrder(call);
    call.isDeferred = true;
    pace.deferred.set(call, call.serial);
    this.#deferredByName.set(call.name, (this.#deferredByName.get(call.name) ?? new Queue<Call>()).set(call));
    this.#rank(pace);
  }

  /** The call has had a response, or has ended without one. */
  settle(call: Call, hasResponse = false): void {
    const pace = this.#paceOf(call);
    if (!pace) return;
    if (!this.#counted.delete(call)) return this.#dequeue(call, pace);
    pace.counted--;
    if (hasResponse && pace.responsesLeft > 0) pace.responsesLeft--;
    this.#rank(pace);
    if (this.#isServing || this.#turns.size === 0) return;
    // Not at once, so that cancelling all acquires in a row sends none of them.
    this.#isServing = true;
    this.#host.atTurnEnd(() => this.#serve());
  }

  /** Keeps the acquires for an unavailable shard from blocking the others. */
  tick(now: number): void {
    for (const [call, until] of this.#counted) if (now >= until) this.settle(call);
  }

  #paceOf({ session }: Call): Pace | undefined {
    if (session && !this.#paces.has(session)) {
      this.#paces.set(session, { responsesLeft: NEW_SESSION_ACQUIRES, counted: 0, deferred: new Queue() });
    }
    return session && this.#paces.get(session);
  }

  #mustDefer({ responsesLeft, counted, deferred }: Pace): boolean {
    if (responsesLeft === 0) return deferred.size > 0;
    return counted >= NEW_SESSION_ACQUIRES || this.#counted.size >= NEW_ACQUIRES_MAX || this.#turns.size > 0;
  }

  #rank(pace: Pace): void {
    const isNew = pace.responsesLeft > 0;
    if (pace.deferred.size === 0 || (isNew && pace.counted >= NEW_SESSION_ACQUIRES)) this.#turns.delete(pace);
    else this.#turns.set(pace, isNew ? pace.deferred.firstKey : 0);
  }

  #serve(): void {
    this.#isServing = false;
    for (let pace; (pace = this.#turns.first);) {
      if (pace.responsesLeft > 0 && this.#counted.size >= NEW_ACQUIRES_MAX) return;
      this.#sendInOrder(pace.deferred.first!);
    }
  }

  #sendInOrder(call: Call): void {
    const earlier =
      this.#deferredByName.size > 0 && ORDERED.includes(call.op) && this.#deferredByName.get(call.name);
    if (earlier) while (earlier.first && earlier.first !== call) this.#start(earlier.first);
    this.#start(call);
  }

  #start(call: Call): void {
    const pace = this.#paceOf(call);
    if (pace?.responsesLeft) {
      pace.counted++;
      this.#counted.set(call, this.#host.now() + NEW_ACQUIRE_MS);
    }
    if (pace) this.#dequeue(call, pace);
    call.isDeferred = false;
    this.#send(call);
  }

  #dequeue(call: Call, pace: Pace): void {
    if (!pace.deferred.delete(call)) return;
    const calls = this.#deferredByName.get(call.name)!;
    calls.delete(call);
    if (calls.size === 0) this.#deferredByName.delete(call.name);
    this.#rank(pace);
  }
}
