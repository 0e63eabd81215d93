/**
 * The watches of an embedded shard. All its writers are threads of one process, so each tells the watches what it has
 * written, and no watch reads anything. The writes of different threads may arrive in any order.
 */
import { BroadcastChannel } from 'node:worker_threads';
import type { Change, Watch, WatchEvent } from '../store.ts';

interface Watcher {
  readonly from: string;
  readonly to: string;
  readonly afterRevision: number;
  readonly onEvents: (events: readonly WatchEvent[]) => void;
  readonly onReset: (reason: Error) => void;
}

interface Written {
  readonly revision: number;
  /** Undefined if they are unknown. */
  readonly changes: readonly Change[] | undefined;
}

export class Watches {
  private readonly watchers = new Set<Watcher>();
  /** To the other stores of the same folder, in any thread. */
  private readonly channel: BroadcastChannel;
  private isClosed = false;
  /** A write has failed, and may yet take effect, but only before the next one. */
  private isInDoubt = false;

  constructor(folder: string) {
    this.channel = new BroadcastChannel(`holdfast-shard-${folder}`).unref();
    this.channel.addEventListener('message', (event) =>
      this.deliver((event as MessageEvent).data as Written),
    );
  }

  /** @param changedAt the revision of the last change that watches are told of */
  add(watcher: Watcher, changedAt: number): Watch {
    this.watchers.add(watcher);
    if (changedAt > watcher.afterRevision)
      setImmediate(() => this.reset(watcher, 'changes were made before the watch began'));
    return { close: () => void this.watchers.delete(watcher) };
  }

  /** Call this when a write is durable, with the changes that are not `unwatched`. */
  written(changes: readonly Change[], revision: number): void {
    if ((changes.length === 0 && !this.isInDoubt) || this.isClosed) return;
    const written = { revision, changes: this.isInDoubt ? undefined : changes.map(withOwnValue) };
    this.isInDoubt = false;
    this.channel.postMessage(written);
    // The writer must learn of its success first.
    if (this.watchers.size > 0) setImmediate(() => this.deliver(written));
  }

  failed(changes: readonly Change[]): void {
    this.isInDoubt ||= changes.length > 0;
  }

  close(): void {
    this.isClosed = true;
    this.watchers.clear();
    this.channel.close();
  }

  private deliver({ revision: modRevision, changes }: Written): void {
    for (const watcher of this.watchers) {
      if (modRevision <= watcher.afterRevision) continue;
      const seen = changes?.filter((change) => isSeenBy(watcher, change));
      if (seen === undefined || seen.some((change) => 'delete' in change && change.upTo !== undefined))
        this.reset(watcher, 'the changed keys are unknown');
      else if (seen.length > 0) watcher.onEvents(seen.map((change) => eventOf(change, modRevision)));
    }
  }

  private reset(watcher: Watcher, reason: string): void {
    if (this.watchers.delete(watcher)) watcher.onReset(new Error(reason));
  }
}

/** The writer may reuse its value's memory, and a message would carry all of that. */
function withOwnValue(change: Change): Change {
  return 'put' in change ? { put: change.put, value: new Uint8Array(change.value) } : change;
}

function isSeenBy({ from, to }: Watcher, change: Change): boolean {
  const key = 'put' in change ? change.put : change.delete;
  const upTo = 'delete' in change ? change.upTo : undefined;
  return key < to && (upTo === undefined ? key >= from : upTo > from);
}

function eventOf(change: Change, modRevision: number): WatchEvent {
  if ('put' in change) return { key: change.put, value: change.value, modRevision };
  return { key: change.delete, value: undefined, modRevision };
}
