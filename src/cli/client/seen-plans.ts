/**
 * Remembers which version of the shards `holdfast shards plan` saw, so that a later `apply` of the
 * same file notices another operator's change in between. The records are files in the user's
 * state folder, one for each cluster and shards file.
 */
import { createHash } from 'node:crypto';
import { mkdirSync, readdirSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { homedir } from 'node:os';
import { isAbsolute, join, resolve } from 'node:path';
import { LIMITS } from '../../platform/limits.ts';

/** The shards of the cluster at one moment. */
export interface ShardsSeen {
  readonly version: number;
  /** A string that is equal whenever the weights are equal. */
  readonly weights: string;
}

interface PlanRecord extends ShardsSeen {
  /** Hash of the content that was planned. */
  readonly content: string;
}

export class SeenPlan {
  private readonly name: string;

  /** @param shardsFile the path of the file */
  constructor(cluster: string, shardsFile: string) {
    this.name = hashOf([cluster, resolve(shardsFile)]);
  }

  /**
   * Returns the version that the cluster must have for `content` to be applied. If the file was edited after
   * the plan, the plan no longer describes the moves, so only a change of the cluster's weights counts as a
   * conflict.
   */
  expectedVersion(content: object, now: ShardsSeen): number {
    const seen = this.read();
    if (seen === undefined) return now.version;
    return seen.content === hashOf(content) || seen.weights !== now.weights ? seen.version : now.version;
  }

  /** Also deletes the expired records of other files. @throws Error: the folder can't be written */
  write(content: object, seen: ShardsSeen): void {
    const record: PlanRecord = { ...seen, content: hashOf(content) };
    mkdirSync(folder(), { recursive: true, mode: 0o700 });
    writeFileSync(join(folder(), this.name), JSON.stringify(record));
    for (const name of readdirSync(folder())) {
      const path = join(folder(), name);
      if (isExpired(path)) rmSync(path, { force: true });
    }
  }

  /** @throws Error: the folder can't be written */
  delete(): void {
    if (this.read() !== undefined) rmSync(join(folder(), this.name), { force: true });
  }

  private read(): PlanRecord | undefined {
    try {
      const path = join(folder(), this.name);
      const record = JSON.parse(readFileSync(path, 'utf8')) as PlanRecord;
      return Number.isSafeInteger(record.version) && !isExpired(path) ? record : undefined;
    } catch {
      // There was no plan, or `plan` has warned that it could not be recorded.
      return undefined;
    }
  }
}

function hashOf(value: object): string {
  return createHash('sha256').update(JSON.stringify(value)).digest('hex');
}

function folder(): string {
  const state = process.env['XDG_STATE_HOME'] ?? '';
  return join(isAbsolute(state) ? state : join(homedir(), '.local', 'state'), 'holdfast', 'plans');
}

function isExpired(path: string): boolean {
  const stat = statSync(path, { throwIfNoEntry: false });
  return stat !== undefined && Date.now() - stat.mtimeMs > LIMITS.planKeptMs;
}
