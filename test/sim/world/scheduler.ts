/**
 * Virtual time. Everything in a simulation is an event at a certain time. Events run
 * one by one, ordered by (time, order of creation). All promise reactions of an
 * event end before the next event begins. So a run depends only on its seed, and
 * traces can be compared by hash.
 *
 * A domain is a unit that is paused and killed as a whole: a process, or one of its
 * threads.
 *   running ─pause─► paused (its events wait) ─resume─► running
 *      └──────kill──────► dead (its events never run) ◄──kill──┘
 */
import type { Random } from '../../../harness/random.ts';

export type EventKind = 'io' | 'timer';

export interface SimEvent {
  at: number;
  order: number;
  readonly kind: EventKind;
  readonly domain: Domain | undefined;
  readonly label: string;
  readonly run: () => void;
  cancelled: boolean;
}

export class Domain {
  readonly name: string;
  readonly parent: Domain | undefined;
  readonly children: Domain[] = [];
  /** Events that became due during a pause, in order. */
  backlog: SimEvent[] = [];
  private isSelfPaused = false;
  private isSelfDead = false;

  constructor(name: string, parent?: Domain) {
    this.name = name;
    this.parent = parent;
    parent?.children.push(this);
  }

  get dead(): boolean {
    return this.isSelfDead || (this.parent?.dead ?? false);
  }

  get paused(): boolean {
    return this.isSelfPaused || (this.parent?.paused ?? false);
  }

  /** Only Scheduler.pause and Scheduler.resume may call this. */
  setPaused(paused: boolean): void {
    this.isSelfPaused = paused;
  }

  kill(): void {
    this.isSelfDead = true;
    this.backlog = [];
  }
}

const TRACE_TAIL = Number(process.env.HOLDFAST_SIM_TRACE ?? 400);

export class Scheduler {
  /** True time in ms. The code in the simulation can't see it. */
  now = 0;
  /** Number of events that have run. */
  count = 0;
  /** Errors that events threw. Each is a bug. */
  readonly crashes: { at: number; label: string; error: unknown }[] = [];
  private order = 0;
  private queue: SimEvent[] = [];
  private traceHash = 0x811c9dc5;
  private recent: { readonly at: number; readonly text: string }[] = [];
  private tailAt = 0;
  private readonly stamp = new DataView(new ArrayBuffer(8));
  private readonly random: Random;

  constructor(random: Random) {
    this.random = random;
  }

  after(delayMs: number, label: string, run: () => void, domain?: Domain, kind: EventKind = 'io'): SimEvent {
    const at = this.now + Math.max(0, delayMs);
    const event = { at, order: this.order++, kind, domain, label, run, cancelled: false };
    this.push(event);
    return event;
  }

  pause(domain: Domain): void {
    domain.setPaused(true);
  }

  /**
   * Runs the events that became due during the pause. A process that resumes may
   * handle its timers first or its sockets first, so the order is random.
   */
  resume(domain: Domain): void {
    domain.setPaused(false);
    this.release(domain, this.random.chance(0.5));
  }

  /** Adds a line to the trace that is not an event. */
  note(text: string): void {
    this.trace(text);
  }

  get hash(): number {
    return this.traceHash >>> 0;
  }

  tail(): readonly string[] {
    const lines = [...this.recent.slice(this.tailAt), ...this.recent.slice(0, this.tailAt)];
    return lines.map(({ at, text }) => `${at.toFixed(3)} ${text}`);
  }

  /** Runs all events up to the time `until`, but at most `countMax`. Returns false if there were more. */
  run(until: number, countMax = Infinity): Promise<boolean> {
    const last = this.count + countMax;
    return new Promise((resolve) => {
      let over = false;
      let left = 0;
      const turn = (): void => {
        left--;
        if (over) return;
        const done = this.next(until, last);
        if (done === undefined) {
          if (left === 0) left = immediates(turn);
          return;
        }
        over = true;
        resolve(done);
      };
      left = immediates(turn);
    });
  }

  /** Runs one event. undefined: there may be more. */
  private next(until: number, last: number): boolean | undefined {
    while (this.queue.length > 0 && this.queue[0].at <= until) {
      if (this.count >= last) return false;
      const event = this.pop();
      this.now = Math.max(this.now, event.at);
      if (this.step(event)) return undefined;
    }
    this.now = Math.max(this.now, until);
    return true;
  }

  private step(event: SimEvent): boolean {
    const { domain } = event;
    if (event.cancelled || domain?.dead) return false;
    if (domain?.paused) {
      domain.backlog.push(event);
      return false;
    }
    this.count++;
    this.trace(event.label);
    try {
      event.run();
    } catch (error) {
      this.crashes.push({ at: this.now, label: event.label, error });
    }
    return true;
  }

  private release(domain: Domain, timersFirst: boolean): void {
    if (!domain.paused && domain.backlog.length > 0) {
      const backlog = domain.backlog;
      domain.backlog = [];
      if (timersFirst) backlog.sort((a, b) => Number(a.kind === 'io') - Number(b.kind === 'io'));
      for (const event of backlog) {
        event.at = this.now;
        event.order = this.order++;
        this.push(event);
      }
    }
    for (const child of domain.children) this.release(child, timersFirst);
  }

  private trace(text: string): void {
    this.stamp.setFloat64(0, this.now);
    let hash = this.traceHash;
    for (let i = 0; i < 8; i++) hash = Math.imul(hash ^ this.stamp.getUint8(i), 0x01000193);
    for (let i = 0; i < text.length; i++) hash = Math.imul(hash ^ text.charCodeAt(i), 0x01000193);
    this.traceHash = hash;
    this.recent[this.tailAt] = { at: this.now, text };
    this.tailAt = (this.tailAt + 1) % TRACE_TAIL;
  }

  /** The queue is a heap by (at, order). */
  private push(entry: SimEvent): void {
    const queue = this.queue;
    let at = queue.length;
    queue.push(entry);
    while (at > 0) {
      const up = (at - 1) >> 1;
      if (!before(entry, queue[up])) break;
      queue[at] = queue[up];
      at = up;
    }
    queue[at] = entry;
  }

  private pop(): SimEvent {
    const queue = this.queue;
    const top = queue[0];
    const last = queue.pop()!;
    const { length } = queue;
    if (length === 0) return top;
    let at = 0;
    for (;;) {
      let down = 2 * at + 1;
      if (down >= length) break;
      if (down + 1 < length && before(queue[down + 1], queue[down])) down++;
      if (!before(queue[down], last)) break;
      queue[at] = queue[down];
      at = down;
    }
    queue[at] = last;
    return top;
  }
}

function before(a: SimEvent, b: SimEvent): boolean {
  return a.at < b.at || (a.at === b.at && a.order < b.order);
}

/** Number of events per turn of Node's event loop. Each turn costs system calls. */
const IMMEDIATES = 64;

/**
 * Node empties its microtask queue after each immediate, even within one turn of its
 * event loop. At that point every promise chain that needs no further event has
 * ended.
 */
function immediates(run: () => void): number {
  for (let i = 0; i < IMMEDIATES; i++) setImmediate(run);
  return IMMEDIATES;
}
