/**
 * How far a restore has come on this machine. While the file BAR has it, Holdfast's unit doesn't start.
 *
 *   prepare ──► prepared ──load──► staged ──load──► loaded ──a machine accepts the restore──► no file
 *
 *   prepared   Holdfast is stopped, and etcd has the data that is replaced
 *   staged     the new data is complete, beside etcd's or already in its place
 *   loaded     etcd runs only on the new data, and the unit holdfast-restore takes over (finish.ts)
 */
import { existsSync, readFileSync } from 'node:fs';
import * as z from 'zod';
import { replaceFile } from '../../../storage/owned-files.ts';
import { CommandError, Exit } from '../../exit.ts';
import type { Manifest } from '../../maintenance/manifest.ts';
import { installed } from '../machine-files.ts';

export const BAR = installed('restoring');
export const RESTORE_UNIT = 'holdfast-restore.service';
/** The token of each restore that this machine has loaded, one per line. */
const HISTORY = installed('restores');

const progressSchema = z.object({
  phase: z.enum(['prepared', 'staged', 'loaded']),
  /** Names the restore, and is etcd's new cluster token. It is the same on all machines. */
  token: z.string(),
  /** The absolute path of the backup, and the id of its cluster. */
  backup: z.string(),
  cluster: z.string(),
  replacesCluster: z.boolean(),
  waiting: z.object({ longestTtl: z.number().exactOptional(), acceptTwoHolders: z.boolean() }),
  /**
   * Of the replaced data. `pending`: a process still ran, so another machine may have recorded it, and this one
   * doesn't accept the restore. `none`: no process ran, but the data could not be read.
   */
  evidence: z.enum(['pending', 'recorded', 'none']),
});

export type Progress = z.infer<typeof progressSchema>;

/** Each machine derives the same token, although no etcd may be left through which they could agree on one. */
export function tokenOf({ shards: [{ sha256 }] }: Manifest, attempt: number): string {
  return `holdfast-${sha256.slice(0, 16)}-${attempt}`;
}

const attemptOf = (token: string): number => Number(token.split('-').at(-1));

export const isOf = (manifest: Manifest, token: string): boolean =>
  token === tokenOf(manifest, attemptOf(token));

/** @throws CommandError */
export function readProgress(): Progress | undefined {
  try {
    return progressSchema.parse(JSON.parse(readFileSync(BAR, 'utf8')));
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === 'ENOENT') return undefined;
    const message = `${BAR} is damaged. Delete it, and begin the restore anew on every machine, with a higher --attempt`;
    throw new CommandError(Exit.dataError, message, { cause: error });
  }
}

export async function writeProgress(progress: Progress): Promise<Progress> {
  await replaceFile(BAR, `${JSON.stringify(progress)}\n`);
  return progress;
}

const history = (): string[] =>
  existsSync(HISTORY) ? (readFileSync(HISTORY, 'utf8').match(/\S+/g) ?? []) : [];

/** Returns the highest attempt with which this machine has loaded the backup, or 0. */
export function lastAttemptOf(manifest: Manifest): number {
  const tokens = history().filter((token) => isOf(manifest, token));
  return Math.max(0, ...tokens.map(attemptOf));
}

export function addToHistory(token: string): Promise<void> {
  return replaceFile(HISTORY, `${[...new Set([...history(), token])].join('\n')}\n`);
}
