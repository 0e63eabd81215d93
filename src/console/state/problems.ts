/** What the console lists as wrong: the server's verdict on the cluster, and its own on the current rates. */
import type { Cluster, ClusterProblem } from '../../protocol/responses.ts';
import type { Rates } from './rates.ts';
import { counted } from '../format.ts';

export interface Problem {
  readonly isBad: boolean;
  readonly text: string;
  /** The alert in deploy/prometheus/alerts.yml that has this condition, if any. */
  readonly alert?: string;
  /** Its code in `/v1/cluster`, if it is from there. */
  readonly code?: string;
}

export function problemsOf({ problems }: Pick<Cluster, 'problems'>, rates?: Rates): Problem[] {
  return [...problems.map(shown), ...ofRates(rates)];
}

/** The shards whose locks the responding process can't read. */
export function shardsDown({ shards, problems }: Pick<Cluster, 'shards' | 'problems'>): Problem[] {
  const down = shards.filter(({ state }) => state === 'down').map(({ name }) => name);
  return problems.filter(({ code, subject }) => code === 'shard_down' && down.includes(subject)).map(shown);
}

function shown({ severity, message, code }: ClusterProblem): Problem {
  return { isBad: severity === 'bad', text: message, code };
}

function ofRates(rates: Rates | undefined): Problem[] {
  if (rates === undefined || rates.failures === 0) return [];
  const each =
    rates.failures < 1 ? 'Some requests fail' : `${counted(rates.failures, 'request')} per second fail`;
  return [{ isBad: true, text: `${each}, most of them with ${rates.failure}.` }];
}
