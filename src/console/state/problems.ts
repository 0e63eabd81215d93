/** Describes the cluster's problems in sentences, most serious first. */
import type { Cluster, LostProcess, Process, Shard } from '../../protocol/responses.ts';
import type { Rates } from './rates.ts';
import { counted, duration, moment } from '../format.ts';

export interface Problem {
  readonly isBad: boolean;
  readonly text: string;
  /** The alert in deploy/prometheus/alerts.yml that has this condition, if any. */
  readonly alert?: string;
}

export function problemsOf(cluster: Cluster, rates: Rates | undefined): Problem[] {
  const found = [
    ...cluster.shards.flatMap(ofShard),
    ...ofSlots(cluster),
    ...cluster.lost.map(ofLost),
    ...cluster.processes.flatMap(ofProcess),
    ...ofOwners(cluster),
    ...ofRates(rates),
  ];
  return found.sort((a, b) => Number(b.isBad) - Number(a.isBad));
}

export function ofShard({ name, state, detail }: Shard): Problem[] {
  const why = detail === undefined ? '' : `: ${detail}`;
  if (state === 'down')
    return [
      bad(
        `Shard ${name} can't be used${why}. Its locks are kept, but cannot be acquired, renewed or released.`,
        'HoldfastShardDown',
      ),
    ];
  if (state === 'degraded')
    return [bad(`Part of this process cannot reach shard ${name}${why}.`, 'HoldfastShardDown')];
  return state === 'unknown' ? [notice(`Shard ${name} has not responded yet.`)] : [];
}

function ofSlots({ slots, shards, unowned }: Cluster): Problem[] {
  if (unowned.length > 0)
    return unowned.map(({ slots: some, forMs, detail }) =>
      bad(
        `No owner for ${duration(forMs)}: requests for ${counted(some, 'slot')} fail. Cause: ${detail}.`,
        'HoldfastSlotsWithoutOwner',
      ),
    );
  const missing = slots - shards.reduce((sum, shard) => sum + shard.slots, 0);
  if (missing <= 0) return [];
  // Every move and handover leaves slots without an owner for a moment. `unowned` lists them if that lasts.
  return [notice(`Changing owners: ${counted(missing, 'slot')}. Requests for their locks wait.`)];
}

function ofLost({ address, at }: LostProcess): Problem {
  return bad(`The process at ${address} vanished at ${moment(at)} without a clean stop.`);
}

function ofProcess({ address, self, link = 'up', linkDetail }: Process): Problem[] {
  if (self || link === 'up') return [];
  const why = linkDetail === undefined ? '' : `: ${linkDetail}`;
  return [bad(`This process cannot reach the process at ${address}${why}.`, 'HoldfastDown')];
}

function ofOwners({ shards }: Cluster): Problem[] {
  const states = new Map(
    shards.flatMap(({ owners }) => owners.map(({ address = '?', state }) => [address, state])),
  );
  return [...states].flatMap(([address, state]) => {
    if (state === 'leaving')
      return [notice(`The process at ${address} is stopping and handing over its slots.`)];
    if (state === 'isolated') return [bad(`Other processes cannot reach the process at ${address}.`)];
    return [];
  });
}

function ofRates(rates: Rates | undefined): Problem[] {
  if (rates === undefined || rates.failures === 0) return [];
  const each =
    rates.failures < 1 ? 'Some requests fail' : `${counted(rates.failures, 'request')} per second fail`;
  return [bad(`${each}, most of them with ${rates.failure}.`)];
}

function bad(text: string, alert?: string): Problem {
  return { isBad: true, text, ...(alert !== undefined && { alert }) };
}

function notice(text: string): Problem {
  return { isBad: false, text };
}
