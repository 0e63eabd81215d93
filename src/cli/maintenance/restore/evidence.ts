/**
 * What the backup, the shards that keep their data, and the data that is replaced reveal about earlier grants and API
 * keys. Only the run before the replacement can read the replaced data, so it leaves a file for the later runs.
 */
import { existsSync, readFileSync } from 'node:fs';
import { join, resolve } from 'node:path';
import * as z from 'zod';
import { boundsOf } from '../../../cluster/admin/restored-cluster.ts';
import {
  describeLostRevocations,
  type KeyRecord,
  keyRecordSchema,
  mergeKeyRecords,
  NO_KEYS,
} from '../../../platform/config/access/key-record.ts';
import type { ShardSettings } from '../../../platform/config/shards.ts';
import { LIMITS } from '../../../platform/limits.ts';
import { openStore } from '../../../storage/open.ts';
import { replaceFile } from '../../../storage/owned-files.ts';
import { KEYS_KEY, readKeyCopy } from '../../../storage/slots/key-copy.ts';
import { untilFreeMs } from '../../../storage/slots/longest-ttl.ts';
import { readMembership } from '../../../storage/slots/membership.ts';
import { HALTED_KEY } from '../../../storage/slots/records.ts';
import type { ShardStore } from '../../../storage/store.ts';
import { CommandError, Exit } from '../../exit.ts';

export const EVIDENCE_FILE = 'replaced-data.json';
/** An older reading probably belongs to a restore that was abandoned, and lacks what has happened since. */
const READING_AGE_MS_MAX = 86_400_000;

/** Times are in ms since 1970. */
const claimSchema = z.object({ ttlMs: z.number(), source: z.string(), seenAt: z.number() });
const fileSchema = z.object({
  cluster: z.string(),
  highestToken: z.int(),
  claim: claimSchema,
  keys: keyRecordSchema,
  readAt: z.record(z.string(), z.number()),
});

type Claim = z.output<typeof claimSchema>;

const NO_CLAIM: Claim = { ttlMs: 0, source: '', seenAt: 0 };
const endOf = ({ seenAt, ttlMs }: Claim): number => seenAt + untilFreeMs(ttlMs);

export class Evidence {
  readonly file: string;
  /** No fencing token that was found is higher. */
  highestToken: number;
  /** The merge of all copies of this cluster that were found. */
  keys: KeyRecord = NO_KEYS;
  /** The longest claim that this run has found, or that an earlier one has recorded and that may still be held. */
  private longest = NO_CLAIM;
  /** Of the claims in replaced data, the one that may be held last. */
  private replacedClaim = NO_CLAIM;
  /** By shard: when its replaced data was read for this restore. Empty once the restore is accepted. */
  private readonly readAt = new Map<string, number>();
  /** The shards whose replaced data has caused a warning. */
  private readonly unreadable = new Set<string>();
  private readonly data: string;
  private readonly cluster: string;
  private readonly warn: (message: string) => void;

  /** @param cluster the id of the backup's cluster @throws CommandError */
  constructor(data: string, cluster: string, warn: (message: string) => void) {
    this.data = data;
    this.file = resolve(data, EVIDENCE_FILE);
    this.cluster = cluster;
    this.warn = warn;
    // Releases before 0.15.0 recorded only this.
    this.highestToken = readRecorded(join(data, 'highest-token'), z.int()) ?? 0;
    const recorded = readRecorded(this.file, fileSchema);
    if (recorded === undefined) return;
    this.highestToken = Math.max(this.highestToken, recorded.highestToken);
    if (endOf(recorded.claim) > Date.now()) this.longest = this.replacedClaim = recorded.claim;
    if (recorded.cluster !== cluster) return;
    this.keys = mergeKeyRecords(NO_KEYS, recorded.keys);
    for (const [shard, at] of Object.entries(recorded.readAt))
      if (Date.now() - at < READING_AGE_MS_MAX) this.readAt.set(shard, at);
  }

  /** When the replaced data was read, in ISO 8601. Undefined if none was. */
  get replacedReadAt(): string | undefined {
    return this.readAt.size === 0 ? undefined : new Date(Math.min(...this.readAt.values())).toISOString();
  }

  /** @param folder has the shard, if it is embedded @throws ShardError, JournalError, ConfigError */
  async read(shard: ShardSettings, folder: string, source: string): Promise<void> {
    const store = openStore(shard, folder);
    try {
      await this.readKeys(store, source);
      await this.readClaims(store, source);
    } finally {
      await store.close();
    }
  }

  /** Damage to this data may be the reason for the restore, so it is no obstacle. */
  async readReplaced(shard: ShardSettings): Promise<void> {
    const source = `the data that is replaced in shard ${shard.name}`;
    let store: ShardStore | undefined;
    try {
      store = openStore(shard, this.data);
      const { cluster } = await readMembership(store);
      const hasKeys = cluster?.born && cluster.id === this.cluster && (await this.readKeys(store, source));
      const claim = await this.readClaims(store, source);
      if (claim.ttlMs > 0 && endOf(claim) > endOf(this.replacedClaim)) this.replacedClaim = claim;
      // Halted data is an older copy itself, such as the backup that an interrupted run has put in place.
      if (hasKeys && (await store.get(HALTED_KEY)) === undefined) this.readAt.set(shard.name, Date.now());
    } catch (error) {
      this.unreadable.add(shard.name);
      this.warn(
        `the replaced data of shard ${shard.name} can't be read, so only the clock keeps new fencing tokens ` +
          `above its own: ${(error as Error).message}`,
      );
    } finally {
      await store?.close();
    }
  }

  private async readClaims(store: ShardStore, source: string): Promise<Claim> {
    const { counter, ttlMs } = await boundsOf(store);
    const claim = { ttlMs, source, seenAt: Date.now() };
    this.highestToken = Math.max(this.highestToken, counter);
    if (ttlMs > this.longest.ttlMs) this.longest = claim;
    return claim;
  }

  /** Returns false if the copy is damaged. */
  private async readKeys(store: ShardStore, source: string): Promise<boolean> {
    const { record } = await readKeyCopy(store, this.cluster);
    if (record === undefined) this.warn(`${KEYS_KEY} is damaged in ${source}, so its API keys are left out`);
    else this.keys = mergeKeyRecords(this.keys, record);
    return record !== undefined;
  }

  /** Call this before data is replaced. It creates the data folder if needed. @throws CommandError */
  async record(): Promise<void> {
    const { cluster, highestToken, replacedClaim: claim, keys } = this;
    const readAt = Object.fromEntries(this.readAt);
    try {
      await replaceFile(this.file, JSON.stringify({ cluster, highestToken, claim, keys, readAt }));
    } catch (error) {
      throw new CommandError(
        Exit.unavailable,
        `what the replaced data shows can't be recorded in ${this.file}: ${(error as Error).message}. ` +
          'Pass a folder that you may write to as --data, in every run of this command',
      );
    }
  }

  /** The cluster changes from now on, so a later restore must read its data again. The findings stay true. */
  async recordAcceptance(): Promise<void> {
    this.readAt.clear();
    if (existsSync(this.file)) await this.record();
  }

  /** Warns about what can't be checked or kept, because no run has read the data that these shards had. */
  warnOfUnread(shards: readonly string[], { listsKeys }: { readonly listsKeys: boolean }): void {
    const unread = shards.filter((name) => !this.readAt.has(name) && !this.unreadable.has(name));
    if (unread.length > 0)
      this.warn(
        `${this.file} has no record of the data that is replaced in shard ${unread.join(', ')}. If that data differed ` +
          "from the backup, --longest-ttl can't be checked against its locks, and only the clock keeps new fencing tokens above its own",
      );
    // Every shard has a copy of the keys, so one is enough.
    if (listsKeys && this.readAt.size === 0) this.warn(describeLostRevocations(this.keys));
  }

  /** @throws CommandError */
  checkLongestTtl(statedMs: number): void {
    const { ttlMs, source } = this.longest;
    const neededMs = Math.min(ttlMs, LIMITS.ttlMsMax);
    if (statedMs >= neededMs) return;
    throw new CommandError(
      Exit.dataError,
      `nothing was restored: --longest-ttl is too short, because ${source} has a claim whose TTL and lock delay ` +
        `are ${ttlMs / 1_000}s. Such a lock from after the backup would get a second holder. ` +
        `Pass --longest-ttl ${Math.ceil(neededMs / 1_000)}s or more, or add --accept-two-holders`,
    );
  }
}

/** Returns undefined if the file does not exist. @throws CommandError */
function readRecorded<Value>(file: string, schema: z.ZodType<Value>): Value | undefined {
  if (!existsSync(file)) return undefined;
  const text = readFileSync(file, 'utf8');
  try {
    return schema.parse(JSON.parse(text));
  } catch {
    throw new CommandError(Exit.dataError, `${file} is damaged: delete it`);
  }
}
