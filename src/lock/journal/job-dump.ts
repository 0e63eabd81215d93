/** Describes jobs and firings for `holdfast journal dump` (dump.ts). */
import { Buffer } from 'node:buffer';
import { type FiringRecord, type JobRecord, splitJobKey } from '../table/job-table.ts';
import type { StoredJobChange } from './job-records.ts';

export type JobsDescription = Readonly<Record<string, string | number | boolean | undefined>>;

export function describeJobChange(change: StoredJobChange): JobsDescription {
  const head = { change: change.kind, clockMs: change.clockMs };
  if (change.kind === 'clock') return head;
  if (change.kind === 'dropped') return { ...head, ...splitJobKey(change.jobKey), key: textOf(change.key) };
  return { ...head, ...describeJob(change.job), ...describeFiring(change.firing) };
}

export function describeJob({ key, lastSuccessAt, failures }: JobRecord): JobsDescription {
  return { ...splitJobKey(key), lastSuccessAt: timeOf(lastSuccessAt), failures };
}

export function describeFiring(firing: FiringRecord): JobsDescription {
  return {
    key: textOf(firing.key),
    outcome: firing.outcome,
    skipped: firing.isSkipped || undefined,
    owner: textOf(firing.owner) || undefined,
    attempts: firing.attempts,
    startedAt: timeOf(firing.startedAt),
    endedAt: timeOf(firing.endedAt),
    keepMs: firing.keepMs || undefined,
    keptUntilMs: firing.keptUntil || undefined,
    fencingToken: firing.fencingToken || undefined,
  };
}

function textOf(latin1: string): string {
  return Buffer.from(latin1, 'latin1').toString();
}

function timeOf(ms: number): string | undefined {
  return ms === 0 ? undefined : new Date(ms).toISOString();
}
