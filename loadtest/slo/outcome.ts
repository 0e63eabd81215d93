/** The results of the gate: the content of slo.json, from which the report is generated. */
import { readFile } from 'node:fs/promises';
import { ConfigError } from '../../src/platform/config/error.ts';
import type { Members } from './members.ts';
import { judge, type Verdict } from './judge.ts';
import type { ProfileRuns } from './records.ts';
import type { Driver } from '../results/result.ts';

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
  /** The addresses of the running cluster that was measured. Absent if the gate started its own servers. */
  readonly target?: string;
  /** A result of such a cluster names its driver, or else how many `drivers` it was merged from. */
  readonly driver?: Driver;
  readonly drivers?: number;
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
  const { profiles, cores, target, runs, isInterrupted } = circumstances;
  const setting = { isRunningCluster: target !== undefined, ...(isInterrupted && { interruptedOf: runs }) };
  const verdicts = profiles.map((found) => judge(found, cores, setting));
  const passed =
    !isInterrupted && verdicts.every((verdict) => (circumstances.isQuick ? verdict.worked : verdict.met));
  return { format: FORMAT, ...circumstances, passed, verdicts };
}

/** The oldest results have `unanswered` instead of `withoutResponse`. */
function withCurrentFields(key: string, value: unknown): unknown {
  const isOld = key === 'result' && typeof value === 'object' && value !== null && 'unanswered' in value;
  return isOld ? { withoutResponse: value.unanswered, ...value } : value;
}

/** Judges the saved runs again, because earlier versions had another rule. @throws ConfigError if it is no slo.json */
export async function readOutcome(path: string): Promise<Outcome> {
  let content: unknown;
  try {
    content = JSON.parse(await readFile(path, 'utf8'), withCurrentFields);
  } catch (error) {
    throw new ConfigError(`${path} cannot be read: ${(error as Error).message}`);
  }
  if ((content as Partial<Outcome> | null)?.format === FORMAT) return outcomeOf(content as Outcome);
  throw new ConfigError(`${path} is not a slo.json of this version (${FORMAT})`);
}
