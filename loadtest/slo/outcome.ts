/** The results of the gate: the content of slo.json, from which the report is generated. */
import { readFile } from 'node:fs/promises';
import { ConfigError } from '../../src/platform/config/error.ts';
import type { Members } from './members.ts';
import { judge, type Verdict } from './judge.ts';
import type { ProfileRuns } from './records.ts';

export const FORMAT = 'holdfast-slo-1';

export interface Versions {
  readonly holdfast: string;
  /** The git commit, with "+ changes" if the working tree is modified; "unknown" outside a repository. */
  readonly commit: string;
  readonly node: string;
  readonly etcd: string;
}

export interface Outcome {
  readonly format: typeof FORMAT;
  readonly startedAt: string;
  readonly endedAt: string;
  /** Every profile met its targets. For a quick run: nothing was broken. */
  readonly passed: boolean;
  readonly isQuick: boolean;
  /** This field and the next two are absent in the results of earlier versions, which used one etcd member. */
  readonly isStretch?: boolean;
  readonly members?: Members;
  /** The cores that were available to the servers and the load. */
  readonly cores?: number;
  /** A signal stopped the gate before it finished. */
  readonly isInterrupted: boolean;
  /** The requested number of runs per profile. */
  readonly runs: number;
  readonly config: string;
  readonly nodeArgs: readonly string[];
  readonly versions: Versions;
  readonly machine: readonly (readonly [name: string, value: string])[];
  readonly verdicts: readonly Verdict[];
  readonly profiles: readonly ProfileRuns[];
}

export type Circumstances = Omit<Outcome, 'format' | 'passed' | 'verdicts'>;

export function outcomeOf(circumstances: Circumstances): Outcome {
  const verdicts = circumstances.profiles.map((found) => judge(found, circumstances.cores));
  const passed =
    !circumstances.isInterrupted &&
    verdicts.every((verdict) => (circumstances.isQuick ? verdict.worked : verdict.met));
  return { format: FORMAT, passed, verdicts, ...circumstances };
}

/** @throws ConfigError if the file is not a slo.json */
export async function readOutcome(path: string): Promise<Outcome> {
  let content: unknown;
  try {
    content = JSON.parse(await readFile(path, 'utf8'));
  } catch (error) {
    throw new ConfigError(`${path} cannot be read: ${(error as Error).message}`);
  }
  if ((content as Partial<Outcome> | null)?.format === FORMAT) return content as Outcome;
  throw new ConfigError(`${path} is not a slo.json of this version (${FORMAT})`);
}
