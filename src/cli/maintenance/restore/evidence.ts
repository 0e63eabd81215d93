/** What the backup, the shards that keep their data, and the data that is replaced reveal about earlier grants. */
import { existsSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { boundsOf } from '../../../cluster/admin/restored-cluster.ts';
import type { ShardSettings } from '../../../platform/config/shards.ts';
import { LIMITS } from '../../../platform/limits.ts';
import { openStore } from '../../../storage/open.ts';
import { replaceFile } from '../../../storage/owned-files.ts';
import { CommandError, Exit } from '../../exit.ts';

export class Evidence {
  /** No fencing token that was found is higher. */
  highestToken: number;
  private longest = { ttlMs: 0, source: '' };
  private readonly data: string;
  private readonly file: string;
  private readonly warn: (message: string) => void;

  constructor(data: string, warn: (message: string) => void) {
    this.data = data;
    this.file = join(data, 'highest-token');
    this.warn = warn;
    this.highestToken = existsSync(this.file) ? Number(readFileSync(this.file, 'utf8')) : 0;
    if (!Number.isSafeInteger(this.highestToken))
      throw new CommandError(Exit.dataError, `${this.file} is damaged: delete it`);
  }

  /** @param folder has the shard, if it is embedded @throws ShardError, JournalError, ConfigError */
  async read(shard: ShardSettings, folder: string, source: string): Promise<void> {
    const store = openStore(shard, folder);
    const { counter, ttlMs } = await boundsOf(store).finally(() => store.close());
    this.highestToken = Math.max(this.highestToken, counter);
    if (ttlMs > this.longest.ttlMs) this.longest = { ttlMs, source };
  }

  /** Damage to this data may be the reason for the restore, so it is no obstacle. */
  async readReplaced(shard: ShardSettings): Promise<void> {
    await this.read(shard, this.data, `the data that is replaced in shard ${shard.name}`).catch(
      (error: Error) =>
        this.warn(
          `the replaced data of shard ${shard.name} can't be read, so only the clock keeps new fencing tokens ` +
            `above its own: ${error.message}`,
        ),
    );
  }

  /** Call this before data is replaced, because a later run of the command can't read that data any more. */
  async record(): Promise<void> {
    if (existsSync(this.data)) await replaceFile(this.file, String(this.highestToken));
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
