/** The README's answers to an evaluator's questions. Every objective that was missed is named. */
import { whole } from '../../loadtest/report/text.ts';
import { median } from '../report/statistics.ts';
import { readResult } from './parts.ts';
import { type Pause, readPauses } from './pauses.ts';
import { roughly } from './refit.ts';

const SUBJECTS: Readonly<Record<string, string>> = {
  peak: 'the higher of these rates',
  cluster: 'three processes on those two cores',
  rollout: 'a rolling restart',
};

export function headline(): string[] {
  return [speed(), ...missedLevels(), pauses()];
}

function speed(): string {
  const { rows, host } = readResult('gate');
  const latency = (profile: string): string => {
    const { rate, figures } = rows.find(({ name }) => name === profile)!;
    return `${whole(rate)} operations per second with a median of ${roughly(figures!.p50Ms)} ms and a P95 of ${roughly(figures!.p95Ms)} ms`;
  };
  const rate = (key: string): number =>
    readResult('alternatives').rows.find((row) => row.key === key)!.opsPerSecond;
  const lead = (key: string): number => roughly(rate(key) / rate('etcd-lock'));
  return (
    `**How fast is it?** A single caller gets a lock in ${roughly(readResult('caller').rows[0].median['p50Ms'])} ms, including the write to disk. ` +
    `For many callers, whose requests travel in batches, one process serves ${latency('steady')}, or ${latency('peak')}. ` +
    `At its limit it does ${lead('holdfast')} times the work of etcd's own locks, or ${lead('holdfast-http')} times over plain HTTP. ` +
    `The server, one etcd member and the callers shared ${host}.`
  );
}

function missedLevels(): string[] {
  const rows = (['gate', 'cluster', 'quorum', 'stretch'] as const).flatMap((part) => readResult(part).rows);
  const missed = rows
    .filter(({ died, checks }) => died > 0 || checks.some(({ met }) => !met))
    .map(({ name, members, figures }) => {
      const subject = members > 1 ? `${members} etcd members` : (SUBJECTS[name] ?? `the profile \`${name}\``);
      return figures
        ? `${subject} (median ${roughly(figures.p50Ms)} ms, P95 ${roughly(figures.p95Ms)} ms)`
        : subject;
    });
  const objectives = '[latency objectives](docs/reference/performance.md#service-levels)';
  const list = new Intl.ListFormat('en').format(missed);
  return missed.length === 0 ? [] : [`The ${objectives} are **missed** with ${list}.`];
}

function pauses(): string {
  const { kill, freeze, loaded, million, tenMillion } = readPauses();
  const seconds = ({ times, target }: Pause): string =>
    `${roughly(median(times) / 1_000)} s${median(times) > target ? ` (objective of ${target / 1_000} s **missed**)` : ''}`;
  return (
    `**How long does a failover take?** When one of three processes crashes, its locks pause for ${seconds(million)} if a million are held, ` +
    `and for ${seconds(tenMillion)} with ten million (which are not being renewed). With six etcd members sharing two cores, the pause is ${seconds(kill)} while idle, ` +
    `and ${seconds(loaded)} under full load. A frozen process is replaced after ${seconds(freeze)}.`
  );
}
