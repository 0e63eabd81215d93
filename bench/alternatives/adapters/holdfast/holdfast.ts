/** Holdfast as one process with default settings, on one etcd shard with fsync. */
import { Cluster } from '../../../../test/servers/cluster.ts';
import type { ServerOptions } from '../../../../test/servers/holdfast.ts';
import { provideRelease, RELEASE, RELEASES } from '../../../../test/servers/release.ts';
import { memberPids, type Members } from '../../../system/etcd-members.ts';
import type { Alternative, Guarantees, RunningAlternative } from '../../alternative.ts';

const GUARANTEES: Guarantees = {
  durable: 'yes: etcd, fsync before the response',
  fencing: 'yes',
  nodeLoss: 'yes: three etcd members, any Holdfast process takes over',
  expiry: 'TTL of each claim',
};

async function startVersion(
  folder: string,
  members: Members,
  options: Pick<ServerOptions, 'program' | 'args'> = {},
): Promise<RunningAlternative> {
  const cluster = new Cluster(folder);
  try {
    await cluster.startShards(1, { members });
    const server = await cluster.startHoldfast(options);
    return {
      pids: new Map([['holdfast', server.pid], ...memberPids(cluster.shards[0])]),
      target: { url: server.url, wsUrl: server.wsUrl },
      stop: () => cluster.stop(),
    };
  } catch (error) {
    await cluster.stop();
    throw error;
  }
}

const start: Alternative['start'] = startVersion;

function startRelease(commit: string, args: readonly string[] = []): Alternative['start'] {
  return async (folder, members) =>
    startVersion(folder, members, { program: (await provideRelease(commit)).path, args });
}

const SOCKETS = 'binary WebSocket, 8 sockets';

export const HOLDFAST: readonly Alternative[] = [
  {
    ...GUARANTEES,
    key: 'holdfast',
    name: 'Holdfast, frames of 64',
    how: `${SOCKETS}, 64 ops per frame`,
    client: 'holdfast-binary',
    locksPerBlock: 64,
    concurrencies: [8, 64, 256, 512],
    start,
  },
  {
    ...GUARANTEES,
    key: 'holdfast-1',
    name: 'Holdfast, one op per frame',
    how: `${SOCKETS}, one op per frame, many frames in flight`,
    client: 'holdfast-binary',
    locksPerBlock: 1,
    concurrencies: [1, 64, 512, 2_048],
    start,
  },
  {
    ...GUARANTEES,
    key: 'holdfast-http',
    name: 'Holdfast, HTTP',
    how: 'HTTP/1.1 keep-alive, one request at a time on each connection',
    client: 'holdfast-http',
    locksPerBlock: 1,
    concurrencies: [8, 64, 256, 1_024],
    start,
  },
];

export const HOLDFAST_JSON: Alternative = {
  ...GUARANTEES,
  key: 'holdfast-json',
  name: 'Holdfast, JSON, frames of 64',
  how: 'JSON WebSocket, 8 sockets, 64 ops per frame',
  client: 'holdfast-json',
  locksPerBlock: 64,
  concurrencies: [8, 32, 128, 512],
  start,
};

/** Holdfast with `node:http` and `ws` instead of uWebSockets.js. */
export const NODE_FRONT: readonly Alternative[] = HOLDFAST.map((peer) => ({
  ...peer,
  key: peer.key.replace('holdfast', 'node'),
  name: peer.name.replace('Holdfast', '--front node'),
  start: (folder, members) => startVersion(folder, members, { args: ['--front', 'node'] }),
}));

/** Version 0.1.0, as the baseline of `--fronts`. */
export const RELEASED: readonly Alternative[] = HOLDFAST.filter(
  ({ locksPerBlock }) => locksPerBlock === 1,
).map((peer) => ({
  ...peer,
  key: peer.key.replace('holdfast', 'release'),
  name: peer.name.replace('Holdfast', `release ${RELEASE}`),
  start: startRelease(RELEASE),
}));

const LATEST = RELEASES.at(-1)!;
const ONE_WORKER = ['--workers', '1'];

/** This version and the latest release. Each has one worker, which is then its busiest other thread. */
export const THIS_AND_LATEST: readonly Alternative[] = [
  { ...HOLDFAST[0], start: (folder, members) => startVersion(folder, members, { args: ONE_WORKER }) },
  {
    ...HOLDFAST[0],
    key: 'release',
    name: `release ${LATEST}, frames of 64`,
    start: startRelease(LATEST, ONE_WORKER),
  },
];
