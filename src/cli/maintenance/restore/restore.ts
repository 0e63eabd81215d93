/**
 * `holdfast shards restore DIR`, which runs while the service is stopped:
 *
 *   verify the backup ──► check that no process runs, and that etcd has the backup's data
 *     ──► read the TTLs and tokens of all data ──► put the embedded shards in place
 *     ──► accept all shards (cluster/admin/restored-cluster.ts)
 *
 * Shards of the cluster that are not restored keep their data, and are accepted with the others.
 */
import { randomBytes } from 'node:crypto';
import { existsSync, statSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { ShardChanged } from '../../../cluster/admin/packed-writer.ts';
import { acceptCluster, type AcceptedCluster } from '../../../cluster/admin/restored-cluster.ts';
import { systemClock } from '../../../platform/clock.ts';
import type { ShardSettings } from '../../../platform/config/shards.ts';
import { hasDataFile } from '../../../storage/embedded/data-file.ts';
import { FolderInUse, FolderLockError } from '../../../storage/embedded/folder-lock.ts';
import { isSharedShard } from '../../../storage/engines.ts';
import { recordCluster } from '../../../storage/expected-cluster.ts';
import { openStore } from '../../../storage/open.ts';
import { causeOf } from '../../../storage/outage.ts';
import { PositionFiles } from '../../../storage/position-files.ts';
import {
  memberNames,
  type Membership,
  newestPlan,
  placeMembers,
  predecessorProblems,
  readMembership,
} from '../../../storage/slots/membership.ts';
import { checkClock, ClockTooFarAhead } from '../../../storage/slots/restore-mark.ts';
import { ShardError, type ShardStore } from '../../../storage/store.ts';
import { writeJson } from '../../client/output.ts';
import { showDuration } from '../../client/text.ts';
import { CommandError, Exit } from '../../exit.ts';
import { type Manifest, readVerified, type SavedShard } from '../manifest.ts';
import { chosen, type MaintenanceFlags, readTargets, type Targets, unlisted } from '../targets.ts';
import { DataFolder } from './data-folder.ts';
import { checkUnused, hasSnapshot, loadingSteps } from './etcd-shards.ts';
import { Evidence } from './evidence.ts';

export interface RestoreFlags extends MaintenanceFlags {
  /** In ms. */
  readonly longestTtl?: number;
  readonly acceptTwoHolders?: boolean;
}

interface Inspected extends Membership {
  readonly shard: ShardSettings;
  /** Undefined if the shard keeps its data. */
  readonly saved: SavedShard | undefined;
  /** Completes the sentence "shard NAME …" with the reason why it can't be accepted. */
  readonly problem?: string | undefined;
  readonly isDown?: true;
}

interface Result {
  readonly shards: readonly { name: string; restored: boolean; slots: number }[];
  readonly waitMs: number;
  readonly tokenFloor: number;
  /** The folder with the replaced embedded shards, and the user id that owns the new ones. */
  readonly replaced: string | undefined;
  readonly owner: number | undefined;
  readonly warnings: readonly string[];
}

const CLOCK_BEHIND =
  'the clock is behind the backup, the replaced data or an earlier restore. If it is wrong, correct it before you start Holdfast, ' +
  'because fencing tokens continue from it';

/** @throws ConfigError, CommandError */
export async function restore(dir: string, flags: RestoreFlags): Promise<void> {
  if (flags.longestTtl === undefined && !flags.acceptTwoHolders)
    throw new CommandError(Exit.usage, 'pass --longest-ttl, with the longest TTL that any client uses');
  const targets = readTargets(flags);
  const folder = resolve(dir);
  const manifest = await readVerified(folder);
  const { cluster, time } = manifest;
  if (cluster !== (targets.clusterId ?? cluster))
    throw new CommandError(
      Exit.dataError,
      `the backup is of cluster ${cluster}, but the settings expect cluster ${targets.clusterId}`,
    );
  const restorer = new Restorer(
    folder,
    { ...manifest, shards: chosen(manifest.shards, flags.shard) },
    targets,
  );
  let result: Result;
  try {
    result = await restorer.run(flags);
  } catch (error) {
    throw explained(error);
  } finally {
    await restorer.close();
  }
  if (flags.json) return writeJson({ folder, cluster, time, ...result });
  const { shards, replaced, owner, waitMs, tokenFloor, warnings } = result;
  const say = (line: string): void => void process.stdout.write(`${line}\n`);
  for (const { name, restored, slots } of shards)
    say(`${name}: ${restored ? `restored to ${time}` : 'keeps its data'}, ${slots} slots`);
  if (owner !== undefined) say(`The files belong to user ${owner}.`);
  if (replaced !== undefined) say(`The replaced data is kept in ${replaced}.`);
  say(`Start Holdfast. It serves ${showDuration(waitMs)} later, with fencing tokens above ${tokenFloor}.`);
  for (const warning of warnings) process.stderr.write(`warning: ${warning}\n`);
}

function explained(error: unknown): unknown {
  if (error instanceof FolderInUse)
    return new CommandError(Exit.unavailable, `stop the running process first: ${error.message}`);
  if (error instanceof FolderLockError || error instanceof ClockTooFarAhead)
    return new CommandError(Exit.unavailable, error.message);
  if (!(error instanceof ShardError || error instanceof ShardChanged)) return error;
  const message = `the restore is unfinished: ${causeOf(error)}. Run the command again`;
  return new CommandError(Exit.unavailable, message, { cause: { code: 'shard_unavailable' } });
}

class Restorer {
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
    this.evidence = new Evidence(targets.data, this.warn);
  }

  async run({ longestTtl = 0, acceptTwoHolders }: RestoreFlags): Promise<Result> {
    const { data } = this.targets;
    checkClock(Date.now());
    const all = await this.inspectAll();
    if (this.evidence.highestToken > 0) await this.evidence.record();
    this.checkReady(all);
    const found = all.filter(({ cluster }) => cluster?.born);
    for (const one of found) await this.readEvidence(one);
    if (!acceptTwoHolders) this.evidence.checkLongestTtl(longestTtl);
    await this.evidence.record();
    const replaced = await this.dataFolder?.putInPlace(this.stamp);
    // Checked only now, so that backups of single shards can be put in place one after another.
    checkNoneMissing(found);
    const { mark, tokenFloor, waitMs, slots } = await this.accept(found, longestTtl);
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
      warnings: [...this.warnings],
    };
  }

  async close(): Promise<void> {
    await this.dataFolder?.close();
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
      if (saved === undefined || found.problem !== undefined) return found;
      if (await hasSnapshot(store, join(this.backup, saved.file), saved)) return found;
      // The operator loads the snapshot next, so no later run sees this data.
      await this.evidence.readReplaced(shard);
      return { ...found, problem: 'has older or newer data than this backup' };
    } catch (error) {
      if (!(error instanceof ShardError)) throw error;
      const problem = `can't be read (${causeOf(error)})`;
      return { shard, saved, cluster: undefined, plan: undefined, problem, isDown: true };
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
    const isDown = wrong.some((one) => one.isDown);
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
