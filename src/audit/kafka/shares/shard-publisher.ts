/**
 * This process's part in publishing one shard:
 *
 *   watching ──it owns slots here, or the shard needs help──► candidate ──the leader names it──► member
 *
 * A watcher only reads the publishers' records now and then. A candidate writes a report, which is also its
 * heartbeat, and one candidate leads (leader.ts). A member publishes its share of the slots (share.ts).
 */
import { LIMITS } from '../../../platform/limits.ts';
import { PUBLISHING_KEY } from '../../../storage/slots/records.ts';
import type { ShardStore } from '../../../storage/store.ts';
import {
  deleteReport,
  type PublisherReport,
  type Publishers,
  type PublishingRecord,
  putReport,
  readPublishers,
  replaceStored,
} from '../../../storage/trail/publishers.ts';
import type { Head } from '../../heads.ts';
import type { Stage } from '../../stage.ts';
import type { Trimmer } from '../../trimmer.ts';
import { Heartbeats } from '../heartbeats.ts';
import { Poller } from '../poller.ts';
import { shareOf } from '../stored-heads.ts';
import { Leader } from './leader.ts';
import { Share, type ShareContext } from './share.ts';
import { TrimPosition } from './trim-position.ts';

/** A process checks one shard without slots of its own in this time, on average, for a missing publisher. */
const PUBLISHER_WATCH_MS = 500;

export interface ShardContext extends ShareContext {
  readonly process: string;
  readonly trimmer: Trimmer;
}

/** Names among the heartbeats, beside those of the processes. */
const RECORD = '';
const GENERATION = '/';

export class ShardPublisher {
  /** The fraction of this process's slots that are in the shard. */
  weight = 0;
  private readonly store: ShardStore;
  private readonly context: ShardContext;
  private readonly stage: Stage;
  private readonly poller: Poller;
  private readonly heartbeats: Heartbeats;
  private readonly leader: Leader;
  private readonly trimPosition: TrimPosition;
  private readonly running: Promise<void>;
  private share: Share | undefined;
  /** What the last share has sent. It outlives a shard that is lost or restored. */
  private sentHeads: ReadonlyMap<number, Head> = new Map();
  private watchAt = -Infinity;

  /** Starts to poll. */
  constructor(store: ShardStore, context: ShardContext, stage: Stage) {
    const { clock, process } = context;
    this.store = store;
    this.context = context;
    this.stage = stage.openPart({ shard: store.name });
    this.poller = new Poller(clock);
    this.heartbeats = new Heartbeats(clock);
    this.leader = new Leader(process);
    this.trimPosition = new TrimPosition(store.name, clock);
    this.running = this.poller.run(async () => {
      if (this.weight > 0 || clock.now() >= this.watchAt) await this.attempt(() => this.poll());
    });
  }

  /** The wall-clock time up to which this process has published its share. Infinity without a share. */
  get reachedMs(): number {
    return this.share?.reachedMs ?? Infinity;
  }

  /** Publishes what has been committed, if that is possible in time, and lets the others continue at once. */
  async stop(): Promise<void> {
    this.poller.stop();
    await this.running;
    // If the others have just stopped, this process publishes what they have left.
    await this.attempt(() => this.poll());
    await this.share?.finish();
    await this.attempt(async () => this.withdraw(await this.read()));
    await this.endShare();
    this.stage.close();
  }

  private async attempt(step: () => Promise<void>): Promise<void> {
    if (await this.stage.attempt('elect', 'the record of the audit publisher cannot be used', step)) return;
    this.context.trimmer.setDelegated(this.store, false);
  }

  private async poll(): Promise<void> {
    const { process, clock, trimmer } = this.context;
    let view = await this.read();
    const { leader = '' } = view.record?.value ?? {};
    const isLedByOther = leader !== '' && leader !== process && !this.heartbeats.isDead(RECORD, this.store);
    trimmer.setDelegated(this.store, isLedByOther);
    if (!this.isCandidate(view)) {
      await this.endShare();
      await this.withdraw(view);
      this.watchAt = clock.now() + PUBLISHER_WATCH_MS * this.context.stores().length;
      return;
    }
    this.watchAt = -Infinity;
    if (isLedByOther) trimmer.setPublished(this.store, undefined);
    else view = await this.lead(view);
    await this.follow(view);
    this.share?.poll();
    const report = this.report();
    if (this.heartbeats.mustWrite(process, this.store, view.reports.get(process)?.value, report))
      await this.store.txn({ compares: [], changes: [putReport(process, report)] });
  }

  private async read(): Promise<Publishers> {
    try {
      return this.observe(await readPublishers(this.store));
    } catch (error) {
      this.heartbeats.forget();
      throw error;
    }
  }

  private observe(view: Publishers): Publishers {
    const { record, reports } = view;
    this.heartbeats.observe([
      [RECORD, record?.modRevision],
      [GENERATION, record?.value.generation],
      ...Array.from(reports, ([process, { modRevision }]) => [process, modRevision] as const),
    ]);
    return view;
  }

  private isCandidate({ record, reports }: Publishers): boolean {
    const { process, access } = this.context;
    if (this.weight > 0 || record === undefined) return true;
    const { leader, members, isStuck } = record.value;
    const isAbandoned = (leader === '' && reports.size === 0) || this.heartbeats.isDead(RECORD, this.store);
    return members.includes(process) || isAbandoned || (isStuck && access.canDeliver);
  }

  private report(): PublisherReport {
    const { weight, share, store } = this;
    return {
      weight,
      canDeliver: !store.engine.isShared || this.context.access.canDeliver,
      share: share && { generation: share.generation, position: share.recorded },
    };
  }

  private nextRecord({ record, reports }: Publishers): { next: PublishingRecord; dead: string[] } {
    const { process, clock } = this.context;
    const living = new Map(Array.from(reports, ([one, { value }]) => [one, value]));
    const dead = [...living.keys()].filter(
      (one) => one !== process && this.heartbeats.isDead(one, this.store),
    );
    for (const one of dead) living.delete(one);
    living.set(process, this.report());
    return { next: this.leader.nextRecord(record?.value, living, clock.now()), dead };
  }

  /** Returns the records as they are afterwards. */
  private async lead(view: Publishers): Promise<Publishers> {
    const { store } = this;
    const { trimmer, summarizer } = this.context;
    const { next, dead } = this.nextRecord(view);
    trimmer.setPublished(store, this.trimPosition.next(next.position, summarizer.record));
    if (dead.length === 0 && !this.heartbeats.mustWrite(RECORD, store, view.record?.value, next)) return view;
    const deleted = dead.slice(0, LIMITS.txnOpsMax - 1);
    const record = await replaceStored(store, PUBLISHING_KEY, view.record, next, deleted.map(deleteReport));
    if (record === undefined) return this.read();
    return this.observe({
      record,
      reports: new Map([...view.reports].filter(([one]) => !deleted.includes(one))),
    });
  }

  /** Makes this process publish the share that the record gives it. */
  private async follow({ record, reports }: Publishers): Promise<void> {
    const { store, stage, context } = this;
    if (this.share?.generation !== record?.value.generation) await this.endShare();
    if (this.share !== undefined || !record?.value.members.includes(context.process)) return;
    const { generation, members, position } = record.value;
    // Waiting for the last heads of the others avoids duplicates. Nothing else depends on it.
    const isAwaited = [...reports].some(
      ([other, { value }]) =>
        other !== context.process && (value.share?.generation ?? generation) !== generation,
    );
    if (isAwaited && !this.heartbeats.isSilent(GENERATION, LIMITS.publisherMs / 2)) return;
    const index = members.indexOf(context.process);
    const slots = shareOf(index, members.length);
    this.share = await Share.start(context, {
      store,
      stage,
      generation,
      slots,
      position,
      sentHeads: this.sentHeads,
    });
    this.sentHeads = this.share.sentHeads;
    const fields = { to: 'kafka', share: index + 1, shares: members.length };
    stage.report('info', 'this process publishes the audit trail', fields);
  }

  private async endShare(): Promise<void> {
    await this.share?.close();
    this.share = undefined;
  }

  private async withdraw(view: Publishers): Promise<void> {
    const { store } = this;
    const { process, trimmer } = this.context;
    trimmer.setPublished(store, undefined);
    if (view.record?.value.leader === process) {
      const { position } = this.nextRecord(view).next;
      await replaceStored(store, PUBLISHING_KEY, view.record, { ...view.record.value, leader: '', position });
    }
    if (view.reports.has(process)) await store.txn({ compares: [], changes: [deleteReport(process)] });
  }
}
