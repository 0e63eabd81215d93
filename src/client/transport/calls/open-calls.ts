/**
 * The calls of a connection that have no result yet. A tick visits only the active ones. It parks those for which
 * no response is due, such as queued waits and watches, until their next time limit or until they are sent.
 */
import { Queue } from '../../collections/heap.ts';
import * as Op from '../../protocol/ops.ts';
import { BackgroundCall, type Call } from '../call.ts';

export class OpenCalls {
  /** How many calls have a caller who waits for them. */
  awaited = 0;
  readonly #active = new Map<number, Call>();
  readonly #parked = new Map<number, Call>();
  readonly #wakeUps = new Queue<Call>();
  readonly #parkedWaits = new Set<Call>();
  readonly #counted: ((name: string, change: number) => void) | undefined;

  constructor(counted?: (name: string, change: number) => void) {
    this.#counted = counted;
  }

  get size(): number {
    return this.#active.size + this.#parked.size;
  }

  get(id: number): Call | undefined {
    return this.#active.get(id) ?? this.#parked.get(id);
  }

  has(call: Call): boolean {
    return this.get(call.id) === call;
  }

  add(call: Call): void {
    this.#active.set(call.id, call);
    if (!(call instanceof BackgroundCall)) this.awaited++;
    this.#counted?.(call.name, 1);
  }

  /** The call must be open. */
  delete(call: Call): void {
    this.activate(call);
    this.#active.delete(call.id);
    if (!(call instanceof BackgroundCall)) this.awaited--;
    this.#counted?.(call.name, -1);
  }

  /** Returns a snapshot, because result handlers may add and remove calls. */
  active(): Call[] {
    return [...this.#active.values()];
  }

  /** Returns a snapshot, in the order in which the calls were made. */
  all(): Call[] {
    return [...this.#parked.values(), ...this.#active.values()].sort((a, b) => a.serial - b.serial);
  }

  /** Whether there is a watch, or a wait whose time is not over. */
  hasWaits(now: number): boolean {
    return this.#parkedWaits.size > 0 || this.active().some((call) => isWaiting(call, now));
  }

  park(call: Call, now: number, until: number): void {
    this.#active.delete(call.id);
    this.#parked.set(call.id, call);
    this.#wakeUps.set(call, Math.min(until, call.waitUntil > now ? call.waitUntil : call.giveUpAt));
    if (isWaiting(call, now)) this.#parkedWaits.add(call);
  }

  activate(call: Call): void {
    if (this.#parked.size === 0 || !this.#wakeUps.delete(call)) return;
    this.#parked.delete(call.id);
    this.#parkedWaits.delete(call);
    this.#active.set(call.id, call);
  }

  activateDue(now: number): void {
    while (this.#wakeUps.firstKey <= now) this.activate(this.#wakeUps.first!);
  }
}

function isWaiting({ op, waitUntil }: Call, now: number): boolean {
  return op === Op.watch || waitUntil > now;
}
