/** Holdfast as one process with default settings, on one etcd shard with fsync. Its client is the load driver. */
import { startSystem } from '../../system/system.ts';
import type { Alternative, DriverTarget } from '../alternative.ts';

type Row = Pick<Alternative, 'key' | 'name' | 'locksPerBlock' | 'concurrencies'>;

const ROWS: readonly Row[] = [
  {
    key: 'holdfast',
    name: 'Holdfast, frames of 64',
    locksPerBlock: 64,
    concurrencies: [8, 64, 256, 512],
  },
  {
    key: 'holdfast-1',
    name: 'Holdfast, one op per frame',
    locksPerBlock: 1,
    concurrencies: [1, 64, 512, 2_048],
  },
];

function holdfast(row: Row): Alternative {
  return {
    ...row,
    async start(cluster, members) {
      const { pids, targets } = await startSystem(cluster, { members });
      return { pids, target: { url: targets[0].wsUrl } satisfies DriverTarget };
    },
  };
}

export const HOLDFAST = ROWS.map(holdfast);
