/** The README's table of the objectives, each with its set-up and what was measured. */
import { digits, whole } from '../../loadtest/report/text.ts';
import { median } from '../../harness/statistics.ts';
import { type PartName, readResult } from './parts.ts';
import { type Pause, readPauses } from './pauses.ts';
import { roughly } from './refit.ts';
import { earlierText, table, verdict } from './text.ts';

const PARTS: readonly PartName[] = ['gate', 'cluster', 'sessions', 'million', 'loaded', 'failover'];

export function headline(): string[] {
  const { million, loaded, freeze } = readPauses();
  const hosts = new Set(PARTS.map((part) => readResult(part).host));
  const rows = [
    level('steady', 'one process'),
    level('production', 'with TLS, keys, quotas and the audit log'),
    level('cluster', 'three processes'),
    level('peak', 'one process'),
    liveLocks(),
    failover(million, '`kill -9` of one of three processes, a million locks'),
    failover(loaded, '`kill -9` at 66,667 ops/s, six etcd members'),
    failover(freeze, 'a frozen process'),
  ];
  return [
    `The servers, etcd and the load shared ${[...hosts].join(' or ')}. Requests travel in batches, and rates count only the operations that were both due and completed within the measured time.`,
    table('objective | set-up | measured | verdict', rows),
    lead(),
  ];
}

function level(profile: string, setup: string): string[] {
  const rows = [...readResult('gate').rows, ...readResult('cluster').rows];
  const { rate, figures, checks, died } = rows.find(({ name }) => name === profile)!;
  const bounds = checks
    .filter(({ target }) => /^p\d/.test(target))
    .map(({ target, bound }) => `${target.slice(0, 3).toUpperCase()} ≤ ${bound} ms`);
  const { achieved, p50Ms, p95Ms } = figures!;
  return [
    [`${whole(rate)} ops/s`, ...bounds].join(', '),
    setup,
    `${whole(achieved)} ops/s, P50 ${digits(roughly(p50Ms))} ms, P95 ${digits(roughly(p95Ms))} ms`,
    verdict(died === 0 && checks.every(({ met }) => met)),
  ];
}

function liveLocks(): string[] {
  const { locks, sessions, cores, bytes, lostSessions } = readResult('sessions');
  return [
    `${whole(locks)} live locks`,
    `one process, ${whole(sessions)} sessions of 30 s`,
    `${roughly(cores)} cores, ${roughly(bytes / 1e9)} GB, ${whole(lostSessions)} sessions lost`,
    verdict(lostSessions === 0),
  ];
}

function failover({ times, target }: Pause, setup: string): string[] {
  const ms = median(times);
  return [`failover within ${target / 1_000} s`, setup, `${roughly(ms / 1_000)} s`, verdict(ms <= target)];
}

function lead(result = readResult('alternatives')): string {
  const rate = (key: string): number => result.rows.find((row) => row.key === key)!.opsPerSecond;
  const times = (key: string): number => roughly(rate(key) / rate('etcd-lock'));
  return (
    `At its limit, Holdfast completes ${times('holdfast')} times as many operations as etcd's own locks, ` +
    `or ${times('holdfast-http')} times over plain HTTP${earlierText(result)}.`
  );
}
