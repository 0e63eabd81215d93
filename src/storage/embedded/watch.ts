/**
 * A watch on an embedded shard. It polls, because the threads of a process share
 * only the store. It remembers the mod revision of every key in its range and
 * reports the differences, so it can miss intermediate states but never the
 * latest one.
 *
 * Every POLL_MS it reads two revisions. If the shape revision moved (any change
 * other than a plain commit), it reads its range at once. After plain commits,
 * which only write the keys of their term and journal, it reads the range at
 * most every COMMITS_MS.
 */
import type { Watch, WatchEvent } from '../store.ts';
import { encodeBound, encodeKey, type Environment } from './environment.ts';
import type { KeyInfo, Snapshot } from './snapshot.ts';

const POLL_MS = 100;
const COMMITS_MS = 1_000;

interface Listener {
  readonly onEvents: (events: readonly WatchEvent[]) => void;
  readonly onReset: (reason: Error) => void;
  readonly onClose: () => void;
}

export class EmbeddedWatch implements Watch {
  private readonly environment: Environment;
  private readonly from: Buffer;
  private readonly to: Buffer;
  private readonly listener: Listener;
  private readonly timer: NodeJS.Timeout;
  private known = new Map<string, number>();
  private revision: number;
  private shape: number;
  private readAt = 0;
  private closed = false;

  constructor(environment: Environment, from: string, to: string, afterRevision: number, listener: Listener) {
    this.environment = environment;
    this.from = encodeBound(from);
    this.to = encodeBound(to);
    this.listener = listener;
    this.revision = afterRevision;
    this.timer = setInterval(() => this.poll(), POLL_MS);
    this.timer.unref();
    const snapshot = environment.read();
    this.shape = snapshot.shapeRevision();
    if (this.shape > afterRevision) {
      // A key may have been deleted since, which the current data cannot show.
      setImmediate(() => this.reset());
      return;
    }
    // There were only plain commits, which delete nothing, so the first poll will find all new keys.
    for (const { key, modRevision } of this.keysIn(snapshot)) {
      if (modRevision <= afterRevision) this.known.set(key, modRevision);
    }
  }

  close(): void {
    this.closed = true;
    clearInterval(this.timer);
    this.listener.onClose();
  }

  private reset(): void {
    if (this.closed) return;
    this.close();
    this.listener.onReset(new Error('changes were made before the watch began'));
  }

  private poll(): void {
    const snapshot = this.environment.read();
    const revision = snapshot.revision();
    if (revision === this.revision) return;
    const shape = snapshot.shapeRevision();
    const now = performance.now();
    if (shape === this.shape && now < this.readAt + COMMITS_MS) return;
    this.readAt = now;
    this.shape = shape;
    this.revision = revision;
    const events = this.difference(snapshot, revision);
    if (events.length > 0) this.listener.onEvents(events);
  }

  private difference(snapshot: Snapshot, revision: number): WatchEvent[] {
    const events: WatchEvent[] = [];
    const known = new Map<string, number>();
    for (const { key, modRevision } of this.keysIn(snapshot)) {
      known.set(key, modRevision);
      if (this.known.get(key) === modRevision) continue;
      events.push(snapshot.get(encodeKey(key))!);
    }
    for (const key of this.known.keys()) {
      if (!known.has(key)) events.push({ key, value: undefined, modRevision: revision });
    }
    this.known = known;
    return events.sort((a, b) => a.modRevision - b.modRevision);
  }

  private keysIn(snapshot: Snapshot): KeyInfo[] {
    return Buffer.compare(this.from, this.to) >= 0 ? [] : [...snapshot.keys(this.from, this.to)];
  }
}
