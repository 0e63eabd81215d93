/**
 * The steps of a restore:
 *
 *   check that no process runs ──► record the evidence of the data in etcd, and check the TTL against it
 *     ──► check that etcd has the backup's data ──► read the TTLs, tokens and API keys of all data
 *     ──► put the embedded shards in place ──► merge the API keys
 *     ──► accept all shards (cluster/admin/restored-cluster.ts)
 *
 * Shards of the cluster that are not restored keep their data, and are accepted with the others.
 */
import { randomBytes } from 'node:crypto';
import { existsSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { acceptCluster, type AcceptedCluster } from '../../../cluster/admin/restored-cluster.ts';
import { systemClock } from '../../../platform/clock.ts';
import type { ShardSettings } from '../../../platform/config/shards.ts';
import { hasDataFile } from '../../../storage/embedded/data-file.ts';
import { isSharedShard } from '../../../storage/engines.ts';
import { recordCluster } from '../../../storage/expected-cluster.ts';
import { openStore } from '../../../storage/open.ts';
import { causeOf } from '../../../storage/outage.ts';
import { PositionFiles } from '../../../storage/position-files.ts';
import { mergeKeyCopy } from '../../../storage/slots/key-copy.ts';
import {
  memberNames,
  type Membership,
  newestPlan,
  placeMembers,
  predecessorProblems,
  readMembership,
} from '../../../storage/slots/membership.ts';
import { checkClock } from '../../../storage/slots/restore-mark.ts';
import { ShardError, type ShardStore } from '../../../storage/store.ts';
import { CommandError, Exit } from '../../exit.ts';
import type { Manifest, SavedShard } from '../manifest.ts';
import { type Targets, unlisted } from '../targets.ts';
import { DataFolder } from './data-folder.ts';
import { checkUnused, hasSnapshot, loadingSteps } from './etcd-shards.ts';
import { Evidence } from './evidence.ts';

export interface Waiting {
  /** In ms. */
  readonly longestTtl?: number | undefined;
  readonly acceptTwoHolders?: boolean | undefined;
}

/** What an etcd has: other data of the backup's cluster, the snapshot, nothing, or another cluster's or shard's data. */
type EtcdState = 'replaced' | 'loaded' | 'empty' | 'foreign' | 'down';

interface Inspected extends Membership {
  readonly shard: ShardSettings;
  /** Undefined if the shard keeps its data. */
  readonly saved: SavedShard | undefined;
  /** Completes the sentence "shard NAME …" with the reason why it can't be accepted. */
  readonly problem?: string | undefined;
  /** Undefined for an embedded shard, and for an etcd that responds and keeps its data. */
  readonly state?: EtcdState;
}

export interface Preparation {
  /** The etcd shards of the backup, each with the id of the cluster whose data it has now. */
  readonly shards: readonly {
    name: string;
    snapshot: string;
    state: EtcdState;
    cluster: string | undefined;
  }[];
  /** The file with the record of the replaced data. Undefined if no run has read that data. */
  readonly evidence: string | undefined;
  readonly warnings: readonly string[];
}

export interface Acceptance {
  readonly shards: readonly { name: string; restored: boolean; slots: number }[];
  readonly waitMs: number;
  readonly tokenFloor: number;
  /** The folder with the replaced embedded shards, and the user id that owns the new ones. */
  readonly replaced: string | undefined;
  readonly owner: number | undefined;
  /** Undefined if no run has read the replaced data. */
  readonly replacedReadAt: string | undefined;
  /** The stored API keys that work after the restore. */
  readonly keys: readonly { id: string; principal: string }[];
  readonly warnings: readonly string[];
}

const CLOCK_BEHIND =
  'the clock is behind the backup, the replaced data or an earlier restore. If it is wrong, correct it before you start Holdfast, ' +
  'because fencing tokens continue from it';

export class Restorer {
  private readonly backup: string;
  private readonly manifest: Manifest;
  private readonly targets: Targets;
  /** Makes the names of replaced folders unique. */
  private readonly stamp = new Date().toISOString().replaceAll(/[-:]/g, '');
  /** Undefined until an embedded shard needs it. */
  private dataFolder: DataFolder | undefined;
  private readonly warnings = new Set<string>();
  private readonly warn = (message: string): void => void this.warnings.add(message);
  private readonly evidence: Evidence;

  constructor(backup: string, manifest: Manifest, targets: Targets) {
    this.backup = backup;
    this.manifest = manifest;
    this.targets = targets;
    this.evidence = new Evidence(targets.data, manifest.cluster, this.warn);
  }

  async prepare(waiting: Waiting): Promise<Preparation> {
    const all = await this.inspectAndRecord(waiting);
    const shards = all.flatMap(({ shard: { name }, saved, state, cluster }) =>
      saved && state ? { name, snapshot: join(this.backup, saved.file), state, cluster: cluster?.id } : [],
    );
    const { evidence } = this;
    // An idle cluster still has the slots of its backup, but its API keys may have changed.
    const unchanged = all.filter(({ state }) => state === 'loaded');
    for (const one of unchanged) await this.readEvidence(one);
    if (unchanged.length > 0) await evidence.record();
    this.checkWait(waiting);
    evidence.warnOfUnread(
      shards.map(({ name }) => name),
      { listsKeys: false },
    );
    return { shards, evidence: evidence.replacedReadAt && evidence.file, warnings: [...this.warnings] };
  }

  async run(waiting: Waiting): Promise<Acceptance> {
    const { evidence } = this;
    const { data } = this.targets;
    const all = await this.inspectAndRecord(waiting);
    this.checkReady(all);
    const found = all.filter(({ cluster }) => cluster?.born);
    for (const one of found) await this.readEvidence(one);
    this.checkWait(waiting);
    if (existsSync(data)) await evidence.record();
    const replaced = await this.dataFolder?.putInPlace(this.stamp);
    // Checked only now, so that backups of single shards can be put in place one after another.
    checkNoneMissing(found);
    const { mark, tokenFloor, waitMs, slots } = await this.accept(found, waiting.longestTtl ?? 0);
    const { replacedReadAt } = evidence;
    evidence.warnOfUnread(
      this.manifest.shards.map(({ name }) => name),
      { listsKeys: true },
    );
    await evidence.recordAcceptance();
    if (existsSync(data)) await new PositionFiles(data).writeMark(mark);
    if (existsSync(new PositionFiles(data).folder))
      await recordCluster(
        this.manifest.cluster,
        found.map(({ shard }) => shard),
        data,
      );
    if (mark.isClockBehind || tokenFloor > mark.floor || Date.now() < Date.parse(this.manifest.time))
      this.warnings.add(CLOCK_BEHIND);
    const local = found.find(({ shard }) => !isSharedShard(shard));
    return {
      shards: found.map(({ shard: { name }, saved }) => ({
        name,
        restored: !!saved,
        slots: slots.get(name)!,
      })),
      waitMs,
      tokenFloor,
      replaced,
      owner: local && statSync(join(data, local.shard.name)).uid,
      replacedReadAt,
      keys: evidence.keys.keys.map(({ id, principal }) => ({ id, principal })),
      warnings: [...this.warnings],
    };
  }

  async close(): Promise<void> {
    await this.dataFolder?.close();
  }

  /** The snapshots are loaded next, so no later run sees the data that etcd has now. */
  private async inspectAndRecord(waiting: Waiting): Promise<Inspected[]> {
    checkClock(Date.now());
    const all = await this.inspectAll();
    const replaced = all.filter(({ state }) => state === 'replaced' || state === 'foreign');
    for (const { shard } of replaced) await this.evidence.readReplaced(shard);
    if (replaced.length > 0) await this.evidence.record();
    this.checkWait(waiting);
    return all;
  }

  private checkWait({ longestTtl = 0, acceptTwoHolders }: Waiting): void {
    if (!acceptTwoHolders) this.evidence.checkLongestTtl(longestTtl);
  }

  /** Inspects the shards of the settings, and those that the backup and the applied plan add. */
  private async inspectAll(): Promise<Inspected[]> {
    const { manifest, targets } = this;
    const all: Inspected[] = [];
    const shards = [...targets.shards];
    for (const { name, engine } of manifest.shards) {
      const listed = shards.find((shard) => shard.name === name);
      if (listed === undefined && !isSharedShard({ engine }))
        shards.push({ name, engine, endpoints: [], weight: 0 });
      else if (listed !== undefined && listed.engine !== engine)
        throw new CommandError(
          Exit.usage,
          `shard ${name} is ${engine} in the backup, but ${listed.engine} in the settings: pass the --shards or --data that holdfast serve gets`,
        );
    }
    while (all.length < shards.length) {
      const next = shards.slice(all.length);
      for (const shard of next.filter((one) => !isSharedShard(one))) all.push(await this.inspectLocal(shard));
      all.push(...(await Promise.all(next.filter(isSharedShard).map((shard) => this.inspectShared(shard)))));
      shards.push(
        ...unlisted(
          all.filter(({ problem }) => problem === undefined),
          shards,
        ),
      );
    }
    return all;
  }

  private async inspectLocal(shard: ShardSettings): Promise<Inspected> {
    const { data } = this.targets;
    const saved = this.savedOf(shard);
    this.dataFolder ??= await DataFolder.open(data, this.backup, this.manifest);
    if (saved !== undefined) await this.dataFolder.stage(this.backup, saved);
    else if (!existsSync(join(data, shard.name)))
      return { shard, saved, cluster: undefined, plan: undefined };
    const store = openStore(shard, saved === undefined ? data : this.dataFolder.staging);
    return this.identify(shard, store).finally(() => store.close());
  }

  private async inspectShared(shard: ShardSettings): Promise<Inspected> {
    const saved = this.savedOf(shard);
    const store = openStore(shard, this.targets.data);
    try {
      await checkUnused(store);
      const found = await this.identify(shard, store);
      if (saved === undefined) return found;
      if (found.problem !== undefined) return { ...found, state: found.cluster?.born ? 'foreign' : 'empty' };
      if (await hasSnapshot(store, join(this.backup, saved.file), saved))
        return { ...found, state: 'loaded' };
      return { ...found, state: 'replaced', problem: 'has older or newer data than this backup' };
    } catch (error) {
      if (!(error instanceof ShardError)) throw error;
      const problem = `can't be read (${causeOf(error)})`;
      return { shard, saved, cluster: undefined, plan: undefined, problem, state: 'down' };
    } finally {
      await store.close();
    }
  }

  private async identify(shard: ShardSettings, store: ShardStore): Promise<Inspected> {
    const found = { shard, saved: this.savedOf(shard), ...(await readMembership(store)) };
    const { cluster, saved } = found;
    if (!cluster?.born) return { ...found, problem: saved && 'is empty' };
    if (cluster.id !== this.manifest.cluster)
      return {
        ...found,
        problem: `belongs to cluster ${cluster.id}, but the backup to ${this.manifest.cluster}`,
      };
    return cluster.shard === shard.name
      ? found
      : { ...found, problem: `has the data of shard ${cluster.shard}` };
  }

  private async readEvidence({ shard, saved }: Inspected): Promise<void> {
    const { data } = this.targets;
    if (saved === undefined) return this.evidence.read(shard, data, `shard ${shard.name}`);
    await this.evidence.read(shard, this.dataFolder?.staging ?? data, `the backup of shard ${shard.name}`);
    if (!isSharedShard(shard) && hasDataFile(join(data, shard.name))) await this.evidence.readReplaced(shard);
  }

  private checkReady(all: readonly Inspected[]): void {
    const wrong = all.filter(({ problem }) => problem !== undefined);
    const unknown = this.manifest.shards.filter((one) => !all.some(({ saved }) => saved === one));
    const problems = [
      ...wrong.map(({ shard, problem }) => `shard ${shard.name} ${problem}`),
      ...predecessorProblems(all),
      ...unknown.map(({ name }) => `shard ${name} is in the backup, but not in the shards file`),
    ];
    if (problems.length === 0) return;
    const steps = wrong.flatMap(({ shard, saved }) =>
      saved && isSharedShard(shard)
        ? loadingSteps(shard.name, join(this.backup, saved.file), this.stamp)
        : [],
    );
    if (steps.length > 0)
      steps.push(
        'Then run this command again. To restore one shard and keep the data of the others, add --shard NAME.',
      );
    if (this.evidence.replacedReadAt !== undefined)
      steps.push(
        `${this.evidence.file} now has the longest TTL, the highest token and the API keys of the replaced data. ` +
          'The next run needs that file, so give it the same data folder.',
      );
    steps.push(...Array.from(this.warnings, (warning) => `warning: ${warning}`));
    const isDown = wrong.some(({ state }) => state === 'down');
    throw new CommandError(
      isDown ? Exit.unavailable : Exit.dataError,
      [`nothing was restored: ${problems.join('; ')}`, ...steps].join('\n\n'),
      { cause: { code: isDown ? 'shard_unavailable' : 'shards_refused' } },
    );
  }

  private async accept(found: readonly Inspected[], longestTtlMs: number): Promise<AcceptedCluster> {
    const { data } = this.targets;
    const known = await new PositionFiles(data).marks();
    const options = { known, id: randomBytes(8).toString('hex'), clock: systemClock, warn: this.warn };
    const shards = found.map(({ shard, saved }) => ({
      shard,
      store: openStore(shard, data),
      backup: saved?.sha256,
    }));
    try {
      for (const { store } of shards) await mergeKeyCopy(store, this.manifest.cluster, this.evidence.keys);
      return await acceptCluster(shards, longestTtlMs, options, this.evidence.highestToken);
    } finally {
      await Promise.all(shards.map(({ store }) => store.close()));
    }
  }

  private savedOf({ name }: ShardSettings): SavedShard | undefined {
    return this.manifest.shards.find((one) => one.name === name);
  }
}

function checkNoneMissing(found: readonly Inspected[]): void {
  const siblings = found.flatMap(({ cluster }) => placeMembers(cluster!, newestPlan(found)));
  const members = new Set([...memberNames(found), ...siblings]);
  const missing = [...members].filter((name) => !found.some(({ shard }) => shard.name === name));
  if (missing.length === 0) return;
  throw new CommandError(
    Exit.dataError,
    `no shard was accepted: shard ${missing.join(', ')} belongs to the cluster, but is empty or not in the shards file. ` +
      'Restore a backup of it too. If it was added after this backup, empty all shards that were added since',
  );
}
