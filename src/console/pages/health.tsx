/** What is wrong with the cluster and its jobs, or what was checked without finding anything. */
import type { Cluster, ClusterActivity, Job } from '../../protocol/responses.ts';
import { count, counted } from '../format.ts';
import { Failed, Name } from '../parts.tsx';
import { linkTo } from '../route.ts';
import { alertsOf } from '../state/alerts.ts';
import { useCluster } from '../state/cluster.ts';
import { findJobs, hasFailures } from '../state/jobs.ts';
import { type Live, useLive } from '../state/live.ts';
import { type Problem, problemsOf, shardsDown } from '../state/problems.ts';
import type { Rates } from '../state/rates.ts';

const JOBS_EVERY_MS = 30_000;
const JOBS_NAMED_MAX = 5;

interface HealthProps {
  readonly cluster: Live<Cluster>;
  readonly activity: Live<ClusterActivity>;
  readonly rates: Rates | undefined;
}

/** Reports good health only if its sources are current. */
export function Health({ cluster, activity, rates }: HealthProps) {
  const jobs = useLive('jobs', (age) => findJobs('', '', age), JOBS_EVERY_MS);
  const counters = activity.value;
  const state = cluster.rejection ? undefined : cluster.value;
  const problems: Problem[] = [];
  if (state) problems.push(...problemsOf(state, activity.rejection ? undefined : rates));
  if (state && counters && !activity.rejection) problems.push(...alertsOf(state, counters, rates?.p99));
  if (cluster.rejection ?? activity.rejection)
    problems.push({ isBad: true, text: 'Health is unknown, because the service did not report its state.' });
  const failing = jobs.value?.items.filter(hasFailures) ?? [];
  const unlisted = jobs.value?.missing ?? [];
  if (unlisted.length > 0)
    problems.push({
      isBad: false,
      text: `The jobs of shard ${unlisted.join(' and ')} could not be checked.`,
    });
  // A key may monitor the cluster without the right to read jobs.
  const isForbidden = jobs.rejection?.status === 403;
  if (problems.length > 0 || failing.length > 0 || (jobs.rejection && !isForbidden)) {
    return (
      <>
        <Problems problems={problems} />
        {failing.length > 0 && <FailedJobs jobs={failing} />}
        {!isForbidden && <Failed live={jobs} what="the jobs" />}
      </>
    );
  }
  if (state === undefined || counters === undefined || (jobs.value === undefined && !isForbidden)) {
    return (
      <p role="status" class="state quiet loading">
        Checking health…
      </p>
    );
  }
  const { shards, slots, processes } = state;
  const hasAllJobs = !isForbidden && !jobs.value?.nextCursor && jobs.value?.missing.length === 0;
  return (
    <p class="state good">
      No problem found: {counted(processes.length, 'process responds', 'processes respond')},{' '}
      {counted(shards.length, 'shard is', 'shards are')} up, and all {count(slots)} slots have an owner.{' '}
      {hasAllJobs && 'None of your jobs has failed in the last 24 hours. '}
      Not checked: {!hasAllJobs && 'jobs, '}the audit sink and the machines.
    </p>
  );
}

/** For the pages other than the overview, whose data a shard that is down makes incomplete. */
export function ShardsDown() {
  const { value, rejection } = useCluster();
  return <Problems problems={value && !rejection ? shardsDown(value) : []} />;
}

function Problems({ problems }: { readonly problems: readonly Problem[] }) {
  if (problems.length === 0) return null;
  return (
    <ul class="problems" aria-label="What is wrong">
      {problems
        .toSorted((a, b) => Number(b.isBad) - Number(a.isBad))
        .map(({ isBad, text, alert, code }) => (
          <li key={text} class={isBad ? 'state bad' : 'state warn'}>
            <span>{text}</span> {alert && <code title="The alert with this condition">{alert}</code>}
            {code && <code title="The code of this problem">{code}</code>}
          </li>
        ))}
    </ul>
  );
}

function FailedJobs({ jobs }: { readonly jobs: readonly Job[] }) {
  const names = jobs.slice(0, JOBS_NAMED_MAX).map(({ name }) => name);
  return (
    <p class="state warn">
      <span>
        {counted(jobs.length, 'job has', 'jobs have')} failed: <Name text={names.join(', ')} />
        {jobs.length > names.length && ', and others'}.
      </span>
      <a href={linkTo('jobs', {})}>Show the failures</a>
    </p>
  );
}
