/**
 * Every process follows the summary's record, and one of them holds it: that process collects the summary
 * (collector.ts) and signs it (signer.ts). Events are published even while the summary's home is down.
 */
import { type Clock, within } from '../../../platform/clock.ts';
import { LIMITS } from '../../../platform/limits.ts';
import { SUMMARY_HEADS_PREFIX, SUMMARY_KEY } from '../../../storage/slots/records.ts';
import type { ShardStore } from '../../../storage/store.ts';
import { replaceStored } from '../../../storage/trail/publishers.ts';
import type { Bookmark } from '../../../storage/trail/readers.ts';
import { readSummary, type Summary, type SummaryRecord } from '../../../storage/trail/summary.ts';
import type { ChainIdentity } from '../../chain.ts';
import type { Progress } from '../../follower.ts';
import { publicKeyOf } from '../../signed-heads.ts';
import type { Stage } from '../../stage.ts';
import type { KafkaAccess } from '../access.ts';
import type { EventSender } from '../event-batch.ts';
import { Heartbeats } from '../heartbeats.ts';
import { Poller } from '../poller.ts';
import { readHeads } from '../stored-heads.ts';
import { Collector } from './collector.ts';
import { findHome, firstByName, moveHome } from './home.ts';
import { Signer } from './signer.ts';

interface SummarizerContext {
  readonly identity: ChainIdentity;
  readonly process: string;
  readonly clock: Clock;
  readonly stage: Stage;
  readonly access: KafkaAccess;
  openSender(): EventSender;
}

/** Names among the heartbeats: the record, and whether this process could do what its holder can't. */
const RECORD = 'record';
const CAN_HELP = 'help';

export class Summarizer {
  private readonly context: SummarizerContext;
  private readonly poller: Poller;
  private readonly heartbeats: Heartbeats;
  private readonly signer: Signer;
  private stores: readonly ShardStore[] = [];
  private lasting: readonly ShardStore[] = [];
  /** As this process last read or wrote it. */
  private view: Summary | undefined;
  private home: ShardStore | undefined;
  private isDown = false;
  /** Defined while this process holds the record. */
  private collector: Collector | undefined;
  private collectAt = -Infinity;
  private moveAt = -Infinity;
  private running: Promise<void> | undefined;

  constructor(context: SummarizerContext) {
    const { identity, clock, stage } = context;
    this.context = context;
    this.poller = new Poller(clock);
    this.heartbeats = new Heartbeats(clock);
    this.signer = new Signer(identity, context.openSender(), clock, stage);
  }

  get record(): SummaryRecord | undefined {
    return this.view?.record?.value;
  }

  setStores(stores: readonly ShardStore[], lasting: readonly ShardStore[]): void {
    this.stores = stores;
    this.lasting = lasting;
  }

  /** Resolves after the first poll, even if it has failed. */
  start(): Promise<void> {
    return new Promise((resolve) => {
      this.running = this.poller.run(() => this.attempt(() => this.poll()).then(() => resolve()));
    });
  }

  /** Adds this process's last events to the summary. Returns its positions if this process was the last holder. */
  async stop(): Promise<Bookmark | undefined> {
    let last: Bookmark | undefined;
    this.poller.stop();
    await this.running;
    await this.attempt(async () => void (last = await this.leave()));
    await this.signer.close();
    return last;
  }

  /** @throws Error if the summary can't be read, or is moving */
  async readProgress(): Promise<Progress> {
    const { home, record } = await this.locate();
    const heads = await readHeads(home, SUMMARY_HEADS_PREFIX);
    if (record === undefined || (await readSummary(home)).record === undefined)
      throw new Error(`the summary of the audit trail has left shard ${home.name}`);
    return { ...record.value, heads };
  }

  /** Returns undefined without delay if the last poll could not read the summary. */
  async readProgressUnlessDown(): Promise<Progress | undefined> {
    return this.isDown ? undefined : this.readProgress();
  }

  private attempt(step: () => Promise<void>): Promise<boolean> {
    return this.context.stage.attempt('elect', 'the summary of the audit trail cannot be used', step);
  }

  private async poll(): Promise<void> {
    const view = await this.read();
    if (this.mayHold(view)) return this.hold(view);
    this.context.stage.reset();
  }

  private async locate(): Promise<Summary> {
    const view = this.home && (await readSummary(this.home));
    return view?.record === undefined ? findHome(this.stores) : view;
  }

  private async read(): Promise<Summary> {
    try {
      const view = await this.locate();
      // Another writer, a move or a restore may have changed the heads that the collector remembers.
      if (view.home !== this.view?.home || view.record?.modRevision !== this.view.record?.modRevision)
        this.dropCollector();
      this.observe(view);
      return view;
    } catch (error) {
      this.isDown = true;
      this.heartbeats.forget();
      if (this.home !== undefined && !this.stores.includes(this.home)) this.home = undefined;
      throw error;
    }
  }

  private observe(view: Summary): void {
    this.view = view;
    this.home = view.home;
    this.isDown = view.record === undefined;
    this.heartbeats.observe([
      [RECORD, view.record?.modRevision],
      [CAN_HELP, this.canHelp()],
    ]);
  }

  private canHelp(): boolean {
    return this.record?.isStuck === true && this.context.access.canDeliver;
  }

  private mayHold({ home, record }: Summary): boolean {
    const { process = '' } = record?.value ?? {};
    if (process === '' || process === this.context.process || this.heartbeats.isDead(RECORD, home))
      return true;
    return this.canHelp() && this.heartbeats.isSilent(CAN_HELP, LIMITS.publisherFailingMs);
  }

  private async hold({ home, record }: Summary): Promise<void> {
    const { process, clock, stage, access } = this.context;
    const isNew = record?.value.process !== process;
    if (isNew) await this.signer.signStart(home);
    const collector = (this.collector ??= new Collector(home, record?.value ?? { positions: {} }, stage));
    const isStuck = home.engine.isShared && !access.canDeliver;
    const next: SummaryRecord = { process, isStuck, ...collector.bookmark };
    if (this.heartbeats.mustWrite(RECORD, home, record?.value, next)) {
      const written = await replaceStored(home, SUMMARY_KEY, record, next);
      if (written === undefined) return void (await this.read());
      this.observe({ home, record: written });
    }
    if (isNew)
      stage.report('info', 'this process signs the heads of the audit trail', {
        publicKey: publicKeyOf(this.context.identity),
      });
    // In the background, so that a shard that is down doesn't delay the heartbeat.
    if (clock.now() >= this.collectAt) void this.collect(collector);
    this.signer.poll(home);
    await this.moveIfNeeded(this.view!);
  }

  private async collect(collector: Collector): Promise<void> {
    this.collectAt = Infinity;
    if (await collector.collect(this.stores)) this.signer.isOutdated = true;
    this.collectAt = this.context.clock.now() + LIMITS.summaryMs;
  }

  private dropCollector(): void {
    this.collector?.close();
    this.collector = undefined;
  }

  private async moveIfNeeded(view: Summary): Promise<void> {
    const { clock, stage } = this.context;
    const { lasting } = this;
    if (lasting.length === 0 || lasting.includes(view.home)) return stage.succeeded('move');
    if (clock.now() < this.moveAt) return;
    const message = 'the summary of the audit trail cannot be moved to another shard';
    const isMoved = await stage.attempt('move', message, () => moveHome(view, firstByName(lasting)));
    // Each failed attempt delays the heartbeat.
    if (!isMoved) this.moveAt = clock.now() + LIMITS.publisherMs;
    if (this.stores.includes(view.home)) this.home = undefined;
  }

  /** Every process collects and signs once more, because the holder may have stopped just before it. */
  private async leave(): Promise<Bookmark | undefined> {
    const { process, clock, stage } = this.context;
    const { home, record } = await this.read();
    this.dropCollector();
    if (record === undefined) return undefined;
    const collector = new Collector(home, record.value, stage);
    const hasChanged = await collector.collect(this.stores);
    const isHolder = record.value.process === process || record.value.process === '';
    const last = { process: '', ...collector.bookmark };
    const written = isHolder ? await replaceStored(home, SUMMARY_KEY, record, last) : undefined;
    if (isHolder || hasChanged)
      await within(LIMITS.auditStopMs / 4, this.signer.flush(home), undefined, clock);
    return written?.value;
  }
}
