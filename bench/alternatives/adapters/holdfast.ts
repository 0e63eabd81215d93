/** Holdfast as one process with default settings, on one etcd shard with fsync. Its client is the load driver. */
import type { Protocol } from '../../../loadtest/results/result.ts';
import { startSystem } from '../../system/system.ts';
import type { Alternative, DriverTarget } from '../alternative.ts';

type Row = Pick<Alternative, 'key' | 'name' | 'how' | 'locksPerBlock' | 'concurrencies'> & {
  protocol: Protocol;
};

const ROWS: readonly Row[] = [
  {
    key: 'holdfast',
    name: 'Holdfast, frames of 64',
    how: 'binary WebSocket, 8 sockets, 64 ops per frame',
    protocol: 'binary',
    locksPerBlock: 64,
    concurrencies: [8, 64, 256, 512],
  },
  {
    key: 'holdfast-1',
    name: 'Holdfast, one op per frame',
    how: 'binary WebSocket, 8 sockets, one op per frame, many frames in flight',
    protocol: 'binary',
    locksPerBlock: 1,
    concurrencies: [1, 64, 512, 2_048],
  },
  {
    key: 'holdfast-http',
    name: 'Holdfast, HTTP',
    how: 'HTTP/1.1 keep-alive through undici, one request at a time on each connection',
    protocol: 'http',
    locksPerBlock: 1,
    concurrencies: [8, 64, 256, 1_024],
  },
];

const JSON_ROW: Row = {
  ...ROWS[0],
  key: 'holdfast-json',
  name: 'Holdfast, JSON, frames of 64',
  how: 'JSON WebSocket, 8 sockets, up to 64 ops per frame',
  protocol: 'json',
};

function holdfast({ protocol, ...row }: Row, args: readonly string[] = []): Alternative {
  return {
    ...row,
    durable: 'yes: etcd, fsync before the response',
    fencing: 'yes',
    nodeLoss: 'yes: three etcd members, any Holdfast process takes over',
    expiry: 'TTL of each claim',
    async start(cluster, members) {
      const { pids, targets } = await startSystem(cluster, { members, args });
      return { pids, target: { url: targets[0].wsUrl, protocol } satisfies DriverTarget };
    },
  };
}

export const HOLDFAST = ROWS.map((row) => holdfast(row));

/** JSON frames, and `node:http` with `ws` instead of uWebSockets.js. */
export const OTHER_FRONTS = [
  holdfast(JSON_ROW),
  ...ROWS.map(({ key, name, ...row }) =>
    holdfast(
      { ...row, key: key.replace('holdfast', 'node'), name: name.replace('Holdfast', '--front node') },
      ['--front', 'node'],
    ),
  ),
];
