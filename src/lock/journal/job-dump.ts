/** Describes jobs and firings for `holdfast journal dump` (dump.ts). */
import { Buffer } from 'node:buffer';
import type { FiringRecord, JobRecord } from '../table/job-table.ts';
import type { StoredJobChange } from './job-records.ts';

export type JobsDescription = Readonly<Record<string, string | number | undefined>>;

export function describeJobChange(change: StoredJobChange): JobsDescription {
  const head = { change: change.kind, clockMs: change.clockMs };
  if (change.kind === 'clock') return head;
  if (change.kind === 'dropped') return { ...head, ...describeKey(change.jobKey), key: textOf(change.key) };
  return { ...head, ...describeJob(change.job), ...describeFiring(change.firing) };
}

export function describeJob({ key, lastSuccessAt, failures }: JobRecord): JobsDescription {
  return { ...describeKey(key), lastSuccessAt: timeOf(lastSuccessAt), failures };
}

export function describeFiring(firing: FiringRecord): JobsDescription {
  return {
    key: textOf(firing.key),
    outcome: firing.outcome,
    owner: textOf(firing.owner) || undefined,
    attempts: firing.attempts,
    startedAt: timeOf(firing.startedAt),
    endedAt: timeOf(firing.endedAt),
    keepMs: firing.keepMs || undefined,
    keptUntilMs: firing.keptUntil || undefined,
    fencingToken: firing.claim || undefined,
  };
}

function describeKey(key: string): JobsDescription {
  const [name, namespace] = textOf(key).split('\0').reverse();
  return { namespace, name };
}

function textOf(latin1: string): string {
  return Buffer.from(latin1, 'latin1').toString();
}

function timeOf(ms: number): string | undefined {
  return ms === 0 ? undefined : new Date(ms).toISOString();
}
