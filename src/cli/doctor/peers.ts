/** Checks that this process and the other living processes of its cluster can link to each other, and lists the gateways. */
import { randomUUID } from 'node:crypto';
import { once } from 'node:events';
import { createServer, get, type IncomingMessage } from 'node:http';
import { hostname, networkInterfaces } from 'node:os';
import { derivedKeyOf } from '../../cluster/peers/handshake.ts';
import { newProcessIdentity } from '../../cluster/peers/own-identity.ts';
import {
  ADVERTISE_FIX,
  type Credentials,
  notAdvertised,
  probeLink,
  type Target,
} from '../../cluster/peers/probe.ts';
import { sleep, systemClock } from '../../platform/clock.ts';
import type { Settings } from '../../platform/config/settings.ts';
import { isLoopback, isWildcard, parseAddress } from '../../platform/config/urls/address.ts';
import { Check, type Finding, messageOf } from '../../platform/finding.ts';
import { failureTimes } from '../../platform/failure-times.ts';
import { LIMITS } from '../../platform/limits.ts';
import { mergeProcesses, readProcesses, type RunningProcess } from '../../storage/slots/processes/running.ts';
import type { ClusterRecord } from '../../storage/slots/records.ts';
import type { ShardStore } from '../../storage/store.ts';

interface Probed extends Target {
  readonly failure: string | undefined;
}

/** @param stores the shared shards */
export async function checkPeers(
  stores: readonly ShardStore[],
  cluster: ClusterRecord,
  settings: Settings,
): Promise<Finding[]> {
  const gateways = await runningAs('gateway', stores);
  return [
    ...(await checkLinks(stores, cluster, settings)),
    ...gateways.map(({ address, version }) =>
      new Check('cluster.gateway', address).ok(`runs version ${version}`),
    ),
  ];
}

async function runningAs(
  role: RunningProcess['role'],
  stores: readonly ShardStore[],
): Promise<RunningProcess[]> {
  return mergeProcesses(await Promise.all(stores.map(readProcesses))).filter((one) => one.role === role);
}

async function checkLinks(
  stores: readonly ShardStore[],
  cluster: ClusterRecord,
  settings: Settings,
): Promise<Finding[]> {
  const credentials = {
    cluster: cluster.id,
    key: settings.clusterKey,
    derivedKey: derivedKeyOf(cluster.secret),
  };
  let processes = await probeAll(stores, credentials);
  if (processes.some(({ failure }) => failure !== undefined && !isAboutKey(failure))) {
    // A process that has just died keeps its terms until their leases expire.
    await sleep(systemClock, 1.5 * failureTimes(settings.failureTimeoutMs).leaseMs);
    processes = await probeAll(stores, credentials);
  }
  // Nobody connects to a gateway, so its own address needs no check.
  if (settings.role === 'gateway')
    return processes.length > 0
      ? processes.map(describeLink)
      : [
          new Check('cluster.link').fail(
            'no owner is running, so a gateway can serve nothing',
            'start an owner',
          ),
        ];
  const { address } = newProcessIdentity(settings, settings.port);
  const own = processes.find((one) => one.address === address);
  let others = processes;
  let failure: string | undefined;
  try {
    failure = await tryAdvertised(settings);
  } catch (error) {
    // `machine.port` says why the port can't be used. If Holdfast runs there, its own link shows the same.
    if ((error as NodeJS.ErrnoException).code !== 'EADDRINUSE') return processes.map(describeLink);
    others = processes.filter((one) => one !== own);
    const local = newProcessIdentity({ ...settings, advertise: undefined }, settings.port).address;
    if (own === undefined) failure = 'no living process has this address';
    else failure = own.failure ?? (await probeLink(credentials, { ...own, address: local }));
  }
  return [...others.map(describeLink), describeAddress(address, failure, others)];
}

async function probeAll(stores: readonly ShardStore[], credentials: Credentials): Promise<Probed[]> {
  const owners = (await runningAs('owner', stores)).map(({ id, address, tls = false }) => ({
    id,
    address,
    tls,
  }));
  return Promise.all(owners.map(async (one) => ({ ...one, failure: await probeLink(credentials, one) })));
}

/**
 * Listens in place of the server, and returns why a request to the advertised address does not arrive.
 * @throws Error if it cannot listen
 */
async function tryAdvertised({ host, port, advertise }: Settings): Promise<string | undefined> {
  const etag = `"${randomUUID()}"`;
  // A load balancer must not take this for a ready server.
  const server = createServer((_, response) => response.writeHead(503, { etag }).end());
  await once(server.listen(port, host), 'listening');
  try {
    if (advertise === undefined) return undefined;
    const request = get(`http://${advertise}/healthz`, {
      agent: false,
      signal: AbortSignal.timeout(LIMITS.peerSilenceMs),
    });
    const [response] = (await once(request, 'response')) as [IncomingMessage];
    response.destroy();
    return response.headers.etag === etag ? undefined : 'another process uses this address';
  } catch (error) {
    return (error as Error).name === 'AbortError' ? 'no response' : messageOf(error);
  } finally {
    server.close().closeAllConnections();
  }
}

function isAboutKey(failure: string): boolean {
  return failure.includes('cluster key');
}

const KEY_FIX = 'give all processes the same --cluster-key';

function describeLink({ address, failure }: Probed): Finding {
  const check = new Check('cluster.link', address);
  if (failure === undefined) return check.ok('accepts links from this process');
  return check.fail(
    failure,
    isAboutKey(failure) ? KEY_FIX : "check that process's --advertise, and any firewall",
  );
}

/** A process serves with any address as long as it is alone. */
export function describeAddress(
  address: string,
  failure: string | undefined,
  others: readonly Pick<Target, 'address'>[],
): Finding {
  const check = new Check('cluster.advertise', address);
  if (failure !== undefined)
    return check[others.length > 0 ? 'fail' : 'warn'](
      notAdvertised(address, failure),
      isAboutKey(failure) ? KEY_FIX : ADVERTISE_FIX,
    );
  const remote = isLocalOnly(hostOf(address)) && others.find((one) => !isThisMachine(hostOf(one.address)));
  if (!remote) return check.ok('leads to this process');
  return check.fail(`works only on this machine, but a process runs at ${remote.address}`, ADVERTISE_FIX);
}

/** The port may be 0, which `parseAddress` rejects. */
function hostOf(address: string): string {
  return parseAddress(address.replace(/\d+$/, '1'))?.host ?? address;
}

function isLocalOnly(host: string): boolean {
  return isLoopback(host) || isWildcard(host);
}

function isThisMachine(host: string): boolean {
  if (isLocalOnly(host) || host === hostname()) return true;
  return Object.values(networkInterfaces())
    .flat()
    .some((one) => one?.address === host);
}
