/**
 * `holdfast slo` on a cluster, with a host for each program:
 *
 *   two drivers ─TLS─► the supplied HAProxy ─► three owners ─TLS─► three etcd members
 *
 * The drivers have a key with a namespace and a prefix, and their logs are merged like those of the Kubernetes Job.
 */
import { type ChildProcess, execFileSync, spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { readFileSync, symlinkSync, writeFileSync } from 'node:fs';
import { setTimeout as sleep } from 'node:timers/promises';
import { type Outcome, readOutcome } from '../../loadtest/slo/outcome.ts';
import { provideProgram } from '../../src/cli/dev/programs/table.ts';
import { MACHINES, START_ETCD, START_HOLDFAST } from '../guide.ts';
import { PATIENT_SERVER } from '../servers/failure-timeout.ts';
import { ROOT } from '../servers/holdfast.ts';
import { TEST_FRONT } from '../servers/front.ts';
import { selfSigned } from '../servers/self-signed.ts';
import { addressOf, Hosts } from './hosts.ts';
import { onMachine } from './machine-system.ts';
import { DISABLE_TLS, installMachines } from './machines.ts';

const ownerOf = (machine: number): number => 10 + machine;
const BALANCER = 20;
const DRIVERS = [31, 32];
const URL_FLAGS = ['--url', `https://${addressOf(BALANCER)}`];
const START_MS = 10_000;
/** A slowed program is paused and resumed in this rhythm. */
const PAUSED_MS = 400;
const RUNNING_MS = 100;

export const RATE = 10_000;
/** Any machine meets `loose`, and none meets `tight` with those pauses. */
const CONFIG = `
seconds: 6
warmupSeconds: 3
runs: 1
quick: { rate: 1000, seconds: 1, warmupSeconds: 0, sockets: 1, names: 64, clients: 1 }
profiles:
  loose: { about: lock ops, workload: client-example, rate: ${RATE}, targets: { errorRate: 0, p95Ms: 5000 } }
  tight: { about: lock ops, workload: client-example, rate: ${RATE}, targets: { p95Ms: 25 } }
`;

interface Merged {
  readonly exitCode: number | null;
  readonly text: string;
  readonly outcome: Outcome;
}

export interface ServiceLevels extends Readonly<Record<'healthy' | 'slowEtcd' | 'starvedDriver', Merged>> {
  /** The output of `holdfast ls --json` afterwards. */
  readonly locksLeft: string;
}

const shell = (script: string): string => execFileSync('bash', ['-ec', script], { encoding: 'utf8' });

export async function runServiceLevels(): Promise<ServiceLevels> {
  const hosts = await Hosts.create();
  for (const host of [...MACHINES, ...MACHINES.map(ownerOf), BALANCER, ...DRIVERS]) await hosts.powerOn(host);
  const members = await startServers(hosts);
  await startBalancer(hosts);
  for (const machine of MACHINES)
    shell(`./holdfast wait --url http://${addressOf(ownerOf(machine))}:7420 --timeout 2m`);
  shell(`./holdfast wait ${URL_FLAGS.join(' ')} --timeout 2m`);
  writeFileSync('slo.yaml', CONFIG);
  return {
    healthy: await check(hosts, 'healthy', 'loose', () => []),
    starvedDriver: await check(hosts, 'starved-driver', 'tight', ([driver]) => [driver]),
    slowEtcd: await check(hosts, 'slow-etcd', 'tight', () => members),
    locksLeft: shell(`./holdfast ls ${URL_FLAGS.join(' ')} --json`),
  };
}

/** Returns the members of etcd. */
async function startServers(hosts: Hosts): Promise<ChildProcess[]> {
  await installMachines(hosts);
  symlinkSync(`${ROOT}/dist/cli/main.js`, 'holdfast');
  const scope = '--namespace tenant --prefix trial/ --right lock --right read';
  process.env['HOLDFAST_API_KEY'] = shell(
    `./holdfast keys create --principal load ${scope} --file keys.yaml`,
  ).trim();
  Object.assign(process.env, PATIENT_SERVER);
  return MACHINES.map((machine) => {
    // The balancer terminates TLS.
    const serve = `${DISABLE_TLS}
      ${START_HOLDFAST} --front ${TEST_FRONT} --keys keys.yaml --host 0.0.0.0 --advertise ${addressOf(ownerOf(machine))}:7420`;
    hosts.run(ownerOf(machine), onMachine(machine, serve), `holdfast-${machine}.log`);
    return hosts.run(machine, onMachine(machine, START_ETCD), `etcd-${machine}.log`);
  });
}

async function startBalancer(hosts: Hosts): Promise<void> {
  const { cert, key } = await selfSigned('balancer', { hosts: [addressOf(BALANCER)] });
  writeFileSync('front.pem', cert + key);
  process.env['HOLDFAST_CA'] = cert;
  const config = readFileSync(`${ROOT}/deploy/haproxy/haproxy.cfg`, 'utf8')
    .replace('bind 127.0.0.1:7420', 'bind :443 ssl crt front.pem alpn http/1.1')
    .replaceAll(
      /127\.0\.0\.1:742(\d)/g,
      (_, machine: string) => `${addressOf(ownerOf(Number(machine)))}:7420`,
    );
  writeFileSync('haproxy.cfg', config);
  hosts.run(BALANCER, [(await provideProgram('haproxy')).path, '-db', '-f', 'haproxy.cfg'], 'haproxy.log');
}

async function check(
  hosts: Hosts,
  name: string,
  profile: string,
  slowedOf: (drivers: ChildProcess[]) => ChildProcess[],
): Promise<Merged> {
  const startAt = new Date(Date.now() + START_MS).toISOString();
  const flags = `--config slo.yaml --only ${profile} --drivers ${DRIVERS.length} --start-at ${startAt} --json -`;
  const logs = DRIVERS.map((host) => `${name}-${host}.log`);
  const drivers = DRIVERS.map((host, i) =>
    hosts.run(
      host,
      ['./holdfast', 'slo', ...URL_FLAGS, ...flags.split(' '), '--out', `driver-${host}`],
      logs[i],
    ),
  );
  const ended = Promise.all(drivers.map((driver) => once(driver, 'exit'))).then(() => true);
  await sleep(START_MS);
  while (!(await Promise.race([ended, sleep(RUNNING_MS, false)]))) {
    for (const program of slowedOf(drivers)) program.kill('SIGSTOP');
    await sleep(PAUSED_MS);
    for (const program of slowedOf(drivers)) program.kill('SIGCONT');
  }
  writeFileSync(`${name}.log`, logs.map((log) => readFileSync(log, 'utf8')).join(''));
  const merge = spawnSync('./holdfast', ['slo', '--merge', `${name}.log`, '--out', name], {
    encoding: 'utf8',
    stdio: ['ignore', 'pipe', 'inherit'],
  });
  return { exitCode: merge.status, text: merge.stdout, outcome: await readOutcome(`${name}/slo.json`) };
}
