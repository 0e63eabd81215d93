/** Holdfast over one etcd shard with fsync, as one process, started as its users start it: the servers of the three Holdfast rows. */
import { Cluster } from '../../../../test/servers/cluster.ts';
import type { ServerOptions } from '../../../../test/servers/holdfast.ts';
import { provideRelease, RELEASE } from '../../../../test/servers/release.ts';
import type { Peer, Promises, RunningPeer } from '../../alternative.ts';

const PROMISES: Promises = {
  durable: 'yes: etcd, fsync before the answer',
  fencing: 'yes',
  nodeLoss: 'yes: etcd of three, any Holdfast process takes over',
  expiry: 'TTL of each claim',
};

async function startVersion(
  folder: string,
  options: Pick<ServerOptions, 'program' | 'args'> = {},
): Promise<RunningPeer> {
  const cluster = new Cluster(folder);
  try {
    await cluster.startShards(1);
    const server = await cluster.startHoldfast(options);
    return {
      pids: new Map([
        ['holdfast', server.pid],
        ['etcd', cluster.shards[0].members[0].pid!],
      ]),
      target: { url: server.url, wsUrl: server.wsUrl },
      stop: () => cluster.stop(),
    };
  } catch (error) {
    await cluster.stop();
    throw error;
  }
}

const start = (folder: string): Promise<RunningPeer> => startVersion(folder);
const startRelease = async (folder: string): Promise<RunningPeer> =>
  startVersion(folder, { program: (await provideRelease()).path });

const SOCKETS = 'binary WebSocket, 8 sockets';

export const HOLDFAST: readonly Peer[] = [
  {
    ...PROMISES,
    key: 'holdfast',
    name: 'Holdfast, frames of 64',
    how: `${SOCKETS}, 64 ops a frame`,
    client: 'holdfast-binary',
    locksPerBlock: 64,
    concurrencies: [8, 64, 256, 512],
    start,
  },
  {
    ...PROMISES,
    key: 'holdfast-1',
    name: 'Holdfast, one op a frame',
    how: `${SOCKETS}, one op a frame, many frames open`,
    client: 'holdfast-binary',
    locksPerBlock: 1,
    concurrencies: [1, 64, 512, 2_048],
    start,
  },
  {
    ...PROMISES,
    key: 'holdfast-http',
    name: 'Holdfast, HTTP',
    how: 'HTTP/1.1 keep-alive, one request at a time on each connection',
    client: 'holdfast-http',
    locksPerBlock: 1,
    concurrencies: [1, 8, 64, 256],
    start,
  },
];

export const HOLDFAST_JSON: Peer = {
  ...PROMISES,
  key: 'holdfast-json',
  name: 'Holdfast, JSON, frames of 64',
  how: 'JSON WebSocket, 8 sockets, 64 ops a frame',
  client: 'holdfast-json',
  locksPerBlock: 64,
  concurrencies: [8, 32, 128, 512],
  start,
};

/** The same with `node:http` and `ws` instead of uWebSockets.js. */
export const NODE_FRONT: readonly Peer[] = HOLDFAST.map((peer) => ({
  ...peer,
  key: peer.key.replace('holdfast', 'node'),
  name: peer.name.replace('Holdfast', '--front node'),
  start: (folder) => startVersion(folder, { args: ['--front', 'node'] }),
}));

/** The released version, as it is driven here. */
export const RELEASED: readonly Peer[] = HOLDFAST.filter(({ locksPerBlock }) => locksPerBlock === 1).map(
  (peer) => ({
    ...peer,
    key: peer.key.replace('holdfast', 'release'),
    name: peer.name.replace('Holdfast', `release ${RELEASE}`),
    start: startRelease,
  }),
);
