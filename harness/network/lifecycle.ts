/** The life of a cluster that `holdfast cluster` has set up: renewing its certificates, and replacing a machine. */
import assert from 'node:assert/strict';
import { X509Certificate } from 'node:crypto';
import { appendFileSync, readFileSync } from 'node:fs';
import { request } from 'node:https';
import type { TLSSocket } from 'node:tls';
import { issue, validFor } from '../../src/cli/authority.ts';
import type { Cluster } from '../../src/cli/cluster/record.ts';
import { http } from '../../src/client/http-link.ts';
import { Holdfast } from '../../src/client/index.ts';
import { commandsOf, MACHINES } from '../guide.ts';
import { until } from '../patience.ts';
import { PATIENT_REQUEST_MS, PATIENT_SERVER } from '../servers/failure-timeout.ts';
import { pause } from '../servers/holdfast.ts';
import { provideTool } from '../servers/programs/table.ts';
import { addressOf, CLIENTS, type Hosts, ipv6Of } from './hosts.ts';
import { onMachine, systemOf } from './machine-system.ts';
import { installMachines, shellOn } from './machines.ts';
import { addTool, ADMIN, attempt, hostsFor, reboot, serving, SLOWLY } from './operator.ts';

const PORTS = [7420, 2379, 2380];
const CALL_EVERY_MS = 20;

const urlOf = (machine: number): string => `https://${addressOf(machine)}:7420`;
const read = (path: string): string => readFileSync(path, 'utf8');
const serialOf = (path: string): string => new X509Certificate(read(path)).serialNumber;

/** Returns the serial number of the server's certificate, if a new connection gets a response. */
function connect(machine: number, port: number, client: { pem?: string; apiKey?: string }): Promise<string> {
  const options = {
    ca: read('prod/ca.crt') + read('prod/m1/etcd-ca.crt'),
    agent: false,
    ...(client.pem !== undefined && { cert: client.pem, key: client.pem }),
    ...(client.apiKey !== undefined && { headers: { authorization: `Bearer ${client.apiKey}` } }),
  } as const;
  return new Promise((resolve, reject) => {
    request(`https://${addressOf(machine)}:${port}/version`, options, (response) => {
      resolve((response.socket as TLSSocket).getPeerX509Certificate()!.serialNumber);
      response.resume();
    })
      .on('error', reject)
      .end();
  });
}

/** Holds one lock, and acquires others over both transports. Each call of the last kind opens a connection. */
async function startLoad(apiKey: string): Promise<() => Promise<{ calls: number; errors: string[] }>> {
  const options = { url: MACHINES.map(urlOf), apiKey, timeoutMs: PATIENT_REQUEST_MS };
  const clients = [new Holdfast(options), new Holdfast({ ...options, transport: http })];
  const held = await clients[0].acquire('held', { ttlMs: 60_000 });
  const stop = new AbortController();
  const report = { calls: 0, errors: [] as string[] };
  const record = (error: unknown): void => void report.errors.push(String(error));
  const kinds = [
    ...clients.map((client) => (i: number) => client.using(`free-${i}`, {}, async () => {})),
    (i: number) => connect(MACHINES[i % 3], 7420, {}),
  ];
  const loops = kinds.map(async (call) => {
    for (; !stop.signal.aborted; await pause(CALL_EVERY_MS)) await call(report.calls++).catch(record);
  });
  return async () => {
    stop.abort();
    await Promise.all([...loops, held.renew().catch(record)]);
    return report;
  };
}

/** Returns who gets a response from etcd's ports, as `PORT WHO`. */
async function etcdAdmits(hosts: Hosts, apiKey: string): Promise<string[]> {
  await shellOn(hosts, CLIENTS, `holdfast cluster create m1=${addressOf(CLIENTS)} --out other`);
  const { authorities } = JSON.parse(read('prod/authority/cluster.json')) as Cluster;
  const subject = { name: 'm1', hosts: [addressOf(CLIENTS)], usages: ['serverAuth', 'clientAuth'] } as const;
  const { cert, key } = await issue(authorities.server, subject, validFor(60_000, Date.now()));
  const clients = {
    member: { pem: read('prod/m2/etcd.pem') },
    'API key': { apiKey },
    "Holdfast's certificate": { pem: read('prod/m2/server.pem') },
    "client certificate of the clients' authority": { pem: cert + key },
    'member of another cluster': { pem: read('other/m1/etcd.pem') },
  };
  const admitted: string[] = [];
  for (const port of [2379, 2380]) {
    for (const [who, client] of Object.entries(clients))
      await connect(1, port, client).then(
        () => admitted.push(`${port} ${who}`),
        () => {},
      );
  }
  return admitted;
}

async function renewal() {
  const hosts = await hostsFor(MACHINES);
  const apiKey = await installMachines(hosts, { settings: PATIENT_SERVER });
  const processes = await serving(hosts, 3);
  const admitted = await etcdAdmits(hosts, apiKey);
  const [metrics, keys] = await Promise.all([
    fetch(`http://${addressOf(1)}:2381/metrics`).then((response) => response.text()),
    fetch(`http://${addressOf(1)}:2381/v3/kv/range`, { method: 'POST', body: '{"key":"AA=="}' }),
  ]);
  const metricsPort = { hasLeader: /^etcd_server_has_leader 1$/m.test(metrics), keysStatus: keys.status };
  const pem = read('prod/m1/etcd.pem');
  const shown = (): Promise<string[]> =>
    Promise.all(MACHINES.flatMap((machine) => PORTS.map((port) => connect(machine, port, { pem }))));
  const before = await shown();
  const stopLoad = await startLoad(apiKey);
  await shellOn(hosts, CLIENTS, 'holdfast cluster renew prod');
  for (const machine of MACHINES) await shellOn(hosts, machine, `holdfast cluster install prod/m${machine}`);
  const renewed = MACHINES.flatMap((one) =>
    ['server', 'etcd', 'etcd'].map((name) => serialOf(`prod/m${one}/${name}.pem`)),
  );
  await until(async () => assert.deepEqual(await shown(), renewed));
  const load = await stopLoad();
  return {
    processes,
    admitted,
    metricsPort,
    unchanged: before.filter((serial) => renewed.includes(serial)),
    load,
  };
}

/** m1 has a name with an IPv4 address, m2 an IPv6 address, and m3 a name with an IPv6 address. */
async function hostNames() {
  const hosts = await hostsFor(MACHINES);
  await hosts.addIPv6(MACHINES);
  for (const machine of [...MACHINES, CLIENTS]) {
    onMachine(machine, '');
    // Debian maps a machine's own name to this loopback address.
    const first = machine === 1 ? '127.0.1.1' : addressOf(1);
    appendFileSync(`${systemOf(machine)}/etc/hosts`, `${first} one.test\n${ipv6Of(3)} three.test\n`);
  }
  // Connections from m2 then come from an address that its certificate doesn't name.
  await hosts.call(2, [
    (await provideTool('ip')).path,
    ...'address add fd00:2::7/64 dev eth0 nodad'.split(' '),
  ]);
  await installMachines(hosts, { names: ['One.test', ipv6Of(2), 'three.test'], settings: PATIENT_SERVER });
  const processes = await serving(hosts, 3);
  const doctors = [];
  for (const machine of MACHINES)
    doctors.push(
      await shellOn(
        hosts,
        machine,
        'set -a; . /etc/holdfast/holdfast.env; holdfast doctor --data /var/lib/holdfast || true',
      ),
    );
  return { processes, doctors };
}

/** Runs the guide's etcdctl commands on m1. */
async function replaceMember(hosts: Hosts): Promise<void> {
  const [environment, list, remove, add] = commandsOf('deploy', 'Replacing a machine')[1].split('\n');
  const run = (command: string): Promise<string> => shellOn(hosts, 1, `${environment}\n${command}`);
  const [id] = /^\w+(?=, started, m3)/m.exec(await until(() => run(list), SLOWLY))!;
  // etcd rejects changes until its members have been connected for 5 s, and one that times out may still take effect.
  await until(async () => !(await run(list)).includes(id) || run(remove.replace(' ID', ` ${id}`)), SLOWLY);
  await until(async () => (await run(list)).includes('unstarted') || run(add), SLOWLY);
}

/** Follows the guide, from the first command to the replacement of a machine, which then loses its disk. */
async function replacement() {
  const [create, install, use] = commandsOf('deploy', 'Three machines');
  const [renew, , join, update] = commandsOf('deploy', 'Replacing a machine');
  const hosts = await hostsFor(MACHINES);
  await addTool('etcdctl', [1]);
  await shellOn(hosts, CLIENTS, create);
  const installOne = /^sudo holdfast.*/m.exec(install)![0];
  await Promise.all(
    MACHINES.map((one) => shellOn(hosts, one, `cd prod; ${installOne.replace('m1', `m${one}`)}`)),
  );
  const firstUse = await shellOn(hosts, CLIENTS, use);
  const token = (await shellOn(hosts, CLIENTS, `${ADMIN}holdfast acquire kept --ttl 1h`)).trim();
  const keys = 'holdfast keys create --principal later --right read --file /etc/holdfast/keys.yaml';
  const laterKey = (await shellOn(hosts, 1, keys)).trim();

  await hosts.powerOff(3);
  const survivors = await serving(hosts, 2);
  // The same machine with an empty disk must not join as the old member.
  await hosts.powerOn(3);
  const wiped = await hosts.call(3, onMachine(33, 'holdfast cluster install prod/m3')).catch(String);
  await hosts.powerOff(3);

  await hosts.powerOn(5);
  await shellOn(hosts, CLIENTS, renew);
  const withoutKeys = await attempt(hosts, 5, `cd prod; ${join}`);
  await shellOn(hosts, 1, 'cp /etc/holdfast/keys.yaml prod/m3');
  const unexpected = await attempt(hosts, 5, `cd prod; ${join}`);
  await replaceMember(hosts);
  await shellOn(hosts, 5, `cd prod; ${join}`);
  await shellOn(hosts, 1, `cd prod; ${update}`);
  await serving(hosts, 3);

  await reboot(hosts, 5, 'rm -r /var/lib/holdfast-etcd');
  const sameFolder = await attempt(hosts, 5, `cd prod; ${join}`);
  const withoutDisk = read('holdfast-etcd-5.log').trim().split('\n').at(-1);
  await shellOn(hosts, CLIENTS, renew);
  const sameMember = await attempt(hosts, 5, `cd prod; ${join}`);
  await replaceMember(hosts);
  await shellOn(hosts, 5, `cd prod; ${join}`);
  await serving(hosts, 3);

  // Now there is no quorum without the new member, and m1 must reach it.
  await hosts.powerOff(2);
  const last = await serving(hosts, 2);
  await shellOn(hosts, CLIENTS, `${ADMIN}HOLDFAST_LOCK_TOKEN=${token} holdfast renew kept`);
  const seenByLaterKey = await shellOn(
    hosts,
    CLIENTS,
    `${ADMIN}HOLDFAST_API_KEY=${laterKey} holdfast get kept --json --url ${urlOf(5)}`,
  );
  const shards = read(`${systemOf(1)}/etc/holdfast/shards.yaml`);
  const rejections = { wiped, withoutKeys, unexpected, withoutDisk, sameFolder, sameMember };
  return { firstUse, survivors, ...rejections, last, seenByLaterKey, shards };
}

export const LIFECYCLE = { renewal, 'host-names': hostNames, replacement };

export type Report<Name extends keyof typeof LIFECYCLE> = Awaited<ReturnType<(typeof LIFECYCLE)[Name]>>;
