/** The README's table: what a reader asks, the set-up, and what was measured. */
import { whole } from '../../loadtest/report/text.ts';
import { median, sum } from '../../loadtest/results/statistics.ts';
import { PATTERNS } from '../alternatives/patterns/patterns.ts';
import { isMet, readLevels } from './levels.ts';
import { type Context, readResult } from './parts.ts';
import { readPauses } from './pauses.ts';
import { roughly } from './refit.ts';
import { errorsText, table } from './text.ts';

type Latency = Partial<Record<'p50Ms' | 'p95Ms', number>>;

const latency = ({ p50Ms, p95Ms }: Latency): string => `P50 ${roughly(p50Ms!)} ms, P95 ${roughly(p95Ms!)} ms`;
const seconds = (ms: number): string => `${roughly(ms / 1_000)} s`;

function withVersion({ version }: Context, text: string): string {
  return version === readResult('gate').version ? text : `${text} (version ${version})`;
}

export function headline(): string[] {
  const [caller, http] = [readResult('caller'), readResult('http')];
  const overHttp = http.rows[0].median;
  const httpText = `${whole(overHttp['achieved'])} ops/s, ${latency(overHttp)}${errorsText(overHttp['errorRate'])}`;
  const rows = [
    [
      'How long does one lock take?',
      "one caller's acquire or release",
      withVersion(caller, latency(caller.rows[0].median)),
    ],
    ['What does HTTP carry?', 'one process, 256 connections', withVersion(http, httpText)],
    ['What do batches carry?', 'one process, at a steady rate', level('steady')],
    ['', 'with TLS, keys, quotas and the audit log', level('production')],
    ['', 'one process, in a closed loop', limit()],
    ['What does a cluster carry?', 'three processes, at a steady rate', level('cluster')],
    ['', 'three processes, in a closed loop', clusterLimit()],
    ['What if callers compete?', `three processes, a semaphore: ${PATTERNS.semaphore.title}`, semaphore()],
    ['How long does a crash pause it?', '`kill -9` of one of three, idle, six etcd members', pause('kill')],
    ['', 'the same at 66,667 ops/s', pause('loaded')],
    ['How long does a rollout pause it?', 'three processes, ten million locks', rollout()],
  ];
  const profiles = (['gate', 'cluster', 'others'] as const).flatMap((part) => readResult(part).rows);
  return [
    `The servers, etcd with fsync, and the load all shared ${readResult('gate').host}. An op is an acquire or a release. In a [closed loop](docs/reference/performance.md#saturation), callers send each request as soon as the last one has returned. Figures are of version ${readResult('gate').version}, and come from three runs except for the rollout.`,
    table('question | set-up | measured', rows),
    `This two-core machine met [${profiles.filter(isMet).length} of the ${profiles.length} service levels](docs/reference/performance.md#service-levels). Three processes carry less than one here, because they share the same two cores, and must also forward requests and keep copies of each other's locks.`,
  ];
}

function level(profile: string): string {
  const part = readLevels().find(({ rows }) => rows.some(({ name }) => name === profile))!;
  const { figures, checks } = part.rows.find(({ name }) => name === profile)!;
  const errors = errorsText(checks.find(({ target }) => target === 'errorRate')?.measured);
  return withVersion(part, `${whole(figures!.achieved)} ops/s, ${latency(figures!)}${errors}`);
}

function limit(result = readResult('alternatives')): string {
  const rate = (key: string): number => result.rows.find((row) => row.key === key)!.opsPerSecond;
  const lead = roughly(rate('holdfast') / rate('etcd-lock'));
  return withVersion(result, `${whole(rate('holdfast'))} ops/s, ${lead} times the rate of etcd's own locks`);
}

function clusterLimit(result = readResult('curve')): string {
  return withVersion(result, `${whole(result.rows[0].median.capacity)} ops/s`);
}

function semaphore(result = readResult('semaphore')): string {
  const [{ perSecond, p50Ms, failed, lost }] = result.rows;
  const errors = failed + lost > 0 ? `, ${whole(failed)} failed, ${whole(lost)} lost` : '';
  return withVersion(result, `${whole(perSecond)} grants/s, P50 wait ${roughly(p50Ms)} ms${errors}`);
}

function pause(name: 'kill' | 'loaded'): string {
  const result = readResult(name === 'kill' ? 'failover' : name);
  return withVersion(result, seconds(median(readPauses()[name].times)));
}

function rollout(result = readResult('rollouts')): string {
  const { slowestMs, errors, acquires, lost } = result.rows.find(({ event }) => event === 'surge')!;
  const failed = errorsText(sum(Object.values(errors)) / acquires);
  return withVersion(result, `slowest acquire ${seconds(slowestMs)}, ${whole(lost)} locks lost${failed}`);
}
