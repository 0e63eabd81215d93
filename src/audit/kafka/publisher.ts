/**
 * Publishes this process's share of the audit trail to Kafka. Every process polls the publishers' records, and
 * writes a report that is also its heartbeat:
 *
 *   standby ──it is a member of a generation, and the others have left the last one──► publishing its share
 *      ▲                                                                                      │
 *      └──────────────── a new generation, because a process came or went ◄───────────────────┘
 *
 * One process also leads (leader.ts): it divides the slots, and records the positions that all shares have
 * reached. Events are regenerated from those positions and the stored heads, so none is lost, but some may be
 * published twice.
 *
 * The leader's record and the heads have the form in which older versions, which publish alone, store their
 * progress. They take the leader for such a publisher and stand by, and either version continues after the other.
 */
import { type Clock, sleep } from '../../platform/clock.ts';
import { LIMITS } from '../../platform/limits.ts';
import { PUBLISHER_KEY } from '../../storage/slots/records.ts';
import type { Change, ShardStore } from '../../storage/store.ts';
import {
  deleteReport,
  type PublisherRecord,
  type PublisherReport,
  type Publishers,
  putRecord,
  putReport,
  readPublishers,
  sharingOf,
} from '../../storage/trail/publishers.ts';
import type { Bookmark } from '../../storage/trail/readers.ts';
import type { ChainIdentity } from '../chain.ts';
import type { Head } from '../heads.ts';
import type { Stage } from '../stage.ts';
import type { EventSender } from './event-batch.ts';
import { findHome, firstByName, moveHome } from './home.ts';
import { Leader } from './leader.ts';
import { Share } from './share.ts';
import { Signer } from './signer.ts';
import { shareOf, StoredHeads } from './stored-heads.ts';

export interface PublisherDependencies {
  readonly identity: ChainIdentity;
  /** An id that is unique to this start of the process. */
  readonly process: string;
  readonly clock: Clock;
  readonly stages: { readonly events: Stage; readonly heads: Stage };
  /** Each share and the signed heads get a sender of their own. */
  openSender(): EventSender;
  /** Receives the positions that all shares have reached while this process leads, and otherwise undefined. */
  onPublished(bookmark: Bookmark | undefined): void;
  /** Receives the number of events that Kafka has just acknowledged to this process. */
  readonly onSent?: (events: number) => void;
}

const IDLE: PublisherReport = { positions: {} };
const UNUSABLE = 'the record of the audit publisher cannot be used';

export class Publisher {
  private readonly dependencies: PublisherDependencies;
  private readonly leader: Leader;
  private readonly signer: Signer;
  private stores: readonly ShardStore[] = [];
  private draining: readonly ShardStore[] = [];
  private home: ShardStore | undefined;
  private share: Share | undefined;
  /** What the last share has sent. It outlives a home that is lost or restored. */
  private sentHeads: ReadonlyMap<number, Head> = new Map();
  /** When each value last changed: the reports by process, the record as '', and the generation as '/'. */
  private changes = new Map<string, { readonly version: unknown; readonly at: number }>();
  private moveAt = -Infinity;
  private stopped = false;
  private endPause: (() => void) | undefined;

  constructor(dependencies: PublisherDependencies) {
    const { identity, process, clock, stages } = dependencies;
    this.dependencies = dependencies;
    this.leader = new Leader(process);
    this.signer = new Signer(identity, dependencies.openSender(), clock, stages.heads);
  }

  /**
   * Call before `run`, and whenever the shards change.
   *
   * @param draining those of them that have weight 0, and so may be removed
   */
  setStores(stores: readonly ShardStore[], draining: readonly ShardStore[] = []): void {
    this.stores = stores;
    this.draining = draining;
    this.share?.follower.setStores(stores);
  }

  /** Resolves after `stop`, once this process has handed over. */
  async run(): Promise<void> {
    const { clock, stages } = this.dependencies;
    const poll = (): Promise<boolean> => stages.events.attempt('elect', UNUSABLE, () => this.poll());
    while (!this.stopped) {
      await poll();
      if (this.stopped) break;
      await new Promise<void>((resolve) => {
        this.endPause = resolve;
        clock.after(LIMITS.publisherPollMs, resolve);
      });
    }
    // If the others have just stopped, this process publishes what they have left.
    await poll();
    await this.share?.follower.stop();
    await stages.events.attempt('elect', UNUSABLE, () => this.leave());
    await Promise.all([this.share?.close(), this.signer.close()]);
  }

  stop(): void {
    this.stopped = true;
    this.endPause?.();
  }

  private async poll(): Promise<void> {
    let view = await this.read();
    const { process } = view.record?.value ?? { process: '' };
    // Only one process can open embedded shards, so the previous leader is gone.
    const isFree = process === '' || !view.home.engine.isShared || this.isSilent('');
    if (isFree || process === this.dependencies.process) view = await this.lead(view);
    else {
      this.dependencies.onPublished(undefined);
      this.dependencies.stages.heads.reset();
    }
    await this.follow(view);
    await this.report(view);
    if (view.record?.value.process === this.dependencies.process && !this.stopped)
      await this.moveIfDraining(view);
  }

  private async read(): Promise<Publishers> {
    const { home, stores } = this;
    try {
      let view = home && (await readPublishers(home));
      if (view?.record === undefined) view = await findHome(stores);
      this.home = view.home;
      this.observe(view);
      return view;
    } catch (error) {
      // Nobody can write a heartbeat to a home that is down, so its silence proves nothing.
      this.changes.clear();
      if (home !== undefined && !stores.includes(home)) this.home = undefined;
      throw error;
    }
  }

  private observe({ record, reports }: Publishers): void {
    const at = this.dependencies.clock.now();
    const versions: [string, unknown][] = [
      ['', record?.modRevision],
      ['/', sharingOf(record?.value)?.generation],
      ...Array.from(reports, ([process, { modRevision }]): [string, unknown] => [process, modRevision]),
    ];
    this.changes = new Map(
      versions.map(([name, version]) => {
        const last = this.changes.get(name);
        return [name, last !== undefined && last.version === version ? last : { version, at }];
      }),
    );
  }

  private isSilent(name: string, forMs: number = LIMITS.publisherMs): boolean {
    return this.dependencies.clock.now() - (this.changes.get(name)?.at ?? Infinity) > forMs;
  }

  /** No other process can publish the trail of embedded shards, so they need no heartbeats. */
  private mustWrite(name: string, home: ShardStore, stored: object | undefined, value: object): boolean {
    const isBeatDue = home.engine.isShared && this.isSilent(name, LIMITS.publisherMs / 6);
    return isBeatDue || JSON.stringify(stored) !== JSON.stringify(value);
  }

  private nextRecord({ home, record, reports }: Publishers): { next: PublisherRecord; dead: string[] } {
    const { process, clock } = this.dependencies;
    const others = [...reports.keys()].filter((other) => other !== process);
    const dead = others.filter((other) => !home.engine.isShared || this.isSilent(other));
    const living = new Map(
      others.filter((one) => !dead.includes(one)).map((one) => [one, reports.get(one)!.value]),
    );
    living.set(process, this.share?.report ?? IDLE);
    return { next: this.leader.nextRecord(record?.value, living, clock.now()), dead };
  }

  /** Returns the records as they are afterwards. */
  private async lead(view: Publishers): Promise<Publishers> {
    const { home, record } = view;
    const { process, stages } = this.dependencies;
    const isNew = record?.value.process !== process;
    if (isNew) await this.signer.signStart(home);
    const { next, dead } = this.nextRecord(view);
    let led = view;
    if (dead.length > 0 || this.mustWrite('', home, record?.value, next)) {
      const deleted = dead.slice(0, LIMITS.txnOpsMax - 1);
      const modRevision = await this.replace(view, next, deleted.map(deleteReport));
      if (modRevision === undefined) return readPublishers(home);
      const reports = new Map([...view.reports].filter(([one]) => !deleted.includes(one)));
      led = { home, record: { value: next, modRevision }, reports };
      this.observe(led);
    }
    if (isNew) stages.events.report('info', 'this process leads the publishers of the audit trail', {});
    if (JSON.stringify(next.positions) !== JSON.stringify(record?.value.positions ?? {}))
      this.signer.isOutdated = true;
    this.dependencies.onPublished(next);
    this.signer.poll(home);
    return led;
  }

  /** Returns the new mod revision, or undefined if another process has written the record first. */
  private async replace(
    { home, record }: Publishers,
    next: PublisherRecord,
    more: readonly Change[],
  ): Promise<number | undefined> {
    const { succeeded, revision } = await home.txn({
      compares: [{ key: PUBLISHER_KEY, modRevision: record?.modRevision ?? 0 }],
      changes: [putRecord(next), ...more],
    });
    return succeeded ? revision : undefined;
  }

  /** Makes this process publish the share that the record gives it. */
  private async follow({ home, record, reports }: Publishers): Promise<void> {
    const { identity, process, clock, stages, onSent } = this.dependencies;
    const sharing = sharingOf(record?.value);
    if (this.share?.report.generation !== sharing?.generation) await this.endShare();
    if (this.share !== undefined) return;
    const index = sharing?.members.indexOf(process) ?? -1;
    if (sharing === undefined || index < 0) {
      stages.events.reset();
      return stages.events.reached(clock.wallMs());
    }
    // Waiting for the last heads of the others avoids duplicates. Nothing else depends on it.
    const { generation, members } = sharing;
    const isAwaited = [...reports].some(
      ([other, { value }]) => other !== process && (value.generation ?? generation) !== generation,
    );
    if (isAwaited && !this.isSilent('/', LIMITS.publisherMs / 2)) return;
    const share = shareOf(index, members.length);
    const stored = new StoredHeads(home);
    await stored.load(share);
    stored.advance([...this.sentHeads].filter(([slot]) => share[slot] === 1));
    this.sentHeads = stored.heads;
    const common = { stores: this.stores, identity, clock, stage: stages.events, onSent };
    const sender = this.dependencies.openSender();
    this.share = new Share({ ...common, generation, share, home, stored, start: record!.value, sender });
    const fields = { to: 'kafka', share: index + 1, shares: members.length };
    stages.events.report('info', 'this process publishes the audit trail', fields);
    void this.share.follower.run();
  }

  private async endShare(): Promise<void> {
    const { share } = this;
    if (share === undefined) return;
    await share.follower.halt();
    this.share = undefined;
    this.dependencies.stages.events.reset();
    // A broker that hangs must not delay the heartbeat.
    void share.close();
  }

  private async report({ home, reports }: Publishers): Promise<void> {
    const { process } = this.dependencies;
    const report = this.share?.report ?? IDLE;
    if (this.mustWrite(process, home, reports.get(process)?.value, report))
      await home.txn({ compares: [], changes: [putReport(process, report)] });
  }

  private async moveIfDraining(view: Publishers): Promise<void> {
    const { clock, stages } = this.dependencies;
    const staying = this.stores.filter((store) => !this.draining.includes(store));
    if (staying.length === 0 || staying.includes(view.home)) return stages.events.succeeded('move');
    if (clock.now() < this.moveAt) return;
    const message = 'the record of the audit publisher cannot be moved to another shard';
    const isMoved = await stages.events.attempt('move', message, () => moveHome(view, firstByName(staying)));
    // Each failed attempt delays the heartbeat.
    if (!isMoved) this.moveAt = clock.now() + LIMITS.publisherMs;
    if (this.stores.includes(view.home)) this.home = undefined;
  }

  /** Lets the others continue at once. */
  private async leave(): Promise<void> {
    const { process, clock } = this.dependencies;
    const view = await this.read();
    if (view.record?.value.process === process) {
      const next = { ...this.nextRecord(view).next, process: '', sharing: undefined };
      if ((await this.replace(view, next, [])) !== undefined) this.dependencies.onPublished(next);
    }
    await view.home.txn({ compares: [], changes: [deleteReport(process)] });
    if (this.sentHeads.size > 0)
      await Promise.race([this.signer.flush(view.home), sleep(clock, LIMITS.auditStopMs / 4)]);
  }
}
