/** Derives the constants of `holdfast capacity` from the stored results. Pure. */
import type { AuditRates } from '../../src/cli/capacity/audit.ts';
import { coresOf, type ExtraCosts } from '../../src/cli/capacity/model.ts';
import type { MODEL_POINTS } from '../costs/scale/dimensions.ts';
import { fit } from '../costs/scale/fit.ts';
import { modelPoints, settingOf } from '../costs/scale/observe.ts';
import type { Sample } from '../costs/scale/point.ts';
import type { Result } from './parts.ts';

/** The part `held` spreads its locks over this many etcd shards. */
const HELD_SHARDS = 2;

export interface AuditResults {
  readonly trail: Result<'trail'>;
  readonly publishers: Result<'publishers'>;
  readonly sink: Result<'sink'>;
}

export function refit({ at, samples, cores }: Result<'model'>, audit: AuditResults, held: Result<'held'>) {
  const sample = (series: keyof typeof MODEL_POINTS): Sample => {
    const found = samples.find(({ point }) => point.series === series);
    if (found === undefined) throw new Error(`the part model lacks the point "${series}"`);
    return found;
  };
  const points = modelPoints(samples, cores);
  if (!points.some(({ setting }) => setting.forwarded > 0))
    throw new Error('the part model sustained no point with forwarded ops');
  const costs = fit(points);
  // A slower server commits less often, so a plain difference of CPU times would hide a part of the cost.
  const unexplainedUs = (one: Sample, part: keyof ExtraCosts): number => {
    const setting = { ...settingOf(one.point, cores), opsPerSecond: one.achieved };
    return (1e6 * (one.cores[part] - coresOf(costs, setting, one.commitsPerSecond)[part])) / one.achieved;
  };
  const extra = (one: Sample): ExtraCosts => {
    const plain = sample(one.point.x === sample('baseline').point.x ? 'baseline' : 'a high rate');
    const us = (part: keyof ExtraCosts): number =>
      Math.max(0, unexplainedUs(one, part) - unexplainedUs(plain, part));
    return { front: us('front'), lanes: us('lanes'), other: us('other'), etcd: us('etcd') };
  };
  const few = sample('100,000 held locks');
  const perLock = (bytes: number, locks: number): number => Math.max(0, bytes) / (locks - few.point.held!);
  const auditCosts = extra(sample('audit log'));
  // Only a real server also reads the events from the shards.
  const logUs = Math.max(auditCosts.other, audit.trail.rows[0].median['cpuUsPerEvent']);
  return {
    ...{ at: at.slice(0, 10), costs, securedCosts: extra(sample('TLS, keys and quotas')), auditCosts },
    logEventsPerSecond: roughly(1e6 / logUs),
    auditRates: auditRatesOf(audit),
    memory: {
      ...{ locks: few.point.held!, processBytes: few.memory.holdfast, etcdBytes: few.memory.etcd },
      // A million locks are too few to stand out from the heaps.
      processBytesPerLock: perLock(held.bytes - few.memory.holdfast, held.held),
      etcdBytesPerLock: perLock(held.etcdBytes / HELD_SHARDS - few.memory.etcd, held.held / HELD_SHARDS),
    },
  };
}

/** What each further process adds is the cost of reading. It includes the polls, so high rates cost less. */
function auditRatesOf({ publishers, sink }: AuditResults): AuditRates {
  const [one, three] = publishers.rows.map(({ median }) => median['cpuUsPerEvent']);
  const readUs = Math.max(0, (three - one) / 2);
  const postgresUs = (1e6 * sink.cores['PostgreSQL']) / sink.perSecond;
  return { readUs, publishUs: one - readUs, sinkEventsPerSecond: roughly(sink.perSecond), postgresUs };
}

export function roughly(value: number): number {
  return Number(value.toPrecision(2));
}
