/** Follows docs/operating/backups.md on clusters that `holdfast cluster` has set up. */
import assert from 'node:assert/strict';
import { existsSync, readdirSync, readFileSync, statSync, writeFileSync } from 'node:fs';
import { isListening } from '../../src/cli/cluster/units.ts';
import { commandsOf, MACHINES } from '../guide.ts';
import { until } from '../patience.ts';
import { addressOf, CLIENTS, type Hosts } from './hosts.ts';
import { systemOf } from './machine-system.ts';
import { installMachines, shellOn } from './machines.ts';
import { addTool, ADMIN, attempt, hostsFor, reboot, serving, SLOWLY } from './operator.ts';

/** The hosts share the working directory, so nothing is copied. */
const local = (script: string): string => script.replace('/backups/monday', 'monday').trim();
const BACKUP = local(commandsOf('backups', 'Taking a backup')[0]);
const [PREPARE, LOAD] = commandsOf('backups', 'Three machines').map(local);
/** The guide's command would make each test wait ten minutes. */
const PREPARE_BRIEFLY = PREPARE.replace('10m', '1s --accept-two-holders');
const ALL = [...MACHINES, 4];

const logOf = (unit: string, machine: number): string =>
  existsSync(`${unit}-${machine}.log`) ? readFileSync(`${unit}-${machine}.log`, 'utf8') : '';

async function listening(): Promise<number[]> {
  const found = await Promise.all(ALL.map((one) => isListening({ host: addressOf(one), port: 7420 })));
  return ALL.filter((_, i) => found[i]);
}

async function acquire(hosts: Hosts, name: string, ttl: string): Promise<number> {
  const output = await shellOn(hosts, CLIENTS, `${ADMIN}holdfast acquire ${name} --ttl ${ttl} --json`);
  return (JSON.parse(output) as { fencingToken: number }).fencingToken;
}

async function isHeld(hosts: Hosts, name: string, admin = ADMIN): Promise<boolean> {
  const { output } = await attempt(hosts, CLIENTS, `${admin}holdfast get ${name} --json`);
  return (JSON.parse(output) as { held: boolean }).held;
}

/** On a slow machine, the command stops watching before the restore is accepted. */
function loadToTheEnd(hosts: Hosts, machine: number): Promise<string> {
  return until(async () => {
    const output = await shellOn(hosts, machine, `${LOAD} 2>&1`);
    assert.match(output, /has accepted the restore/);
    return output;
  }, SLOWLY);
}

/** Three machines and an added one. A command is killed, and machines lose their power, at every stage. */
async function interruptedRestore() {
  const hosts = await hostsFor(ALL);
  await addTool('etcdutl', MACHINES);
  await installMachines(hosts);
  const [add, install] = commandsOf('deploy', 'Adding a machine');
  await shellOn(hosts, CLIENTS, add);
  await shellOn(hosts, 1, 'cp /etc/holdfast/keys.yaml prod/m4');
  await shellOn(hosts, 4, `cd prod; ${install}`);
  const grown = await serving(hosts, 4);
  await acquire(hosts, 'saved', '10m');
  await shellOn(hosts, 4, BACKUP);
  const lostToken = await acquire(hosts, 'lost', '1h');

  const unprepared = await attempt(hosts, 1, LOAD);
  for (const machine of [4, 1]) await shellOn(hosts, machine, PREPARE);
  const whileRunning = await attempt(hosts, 1, LOAD);
  await shellOn(hosts, 2, PREPARE);
  const tooShort = [await attempt(hosts, 3, PREPARE), await attempt(hosts, 1, LOAD)];
  await Promise.all(ALL.map((machine) => shellOn(hosts, machine, PREPARE_BRIEFLY)));

  writeFileSync(`${systemOf(1)}/etc/systemctl.fatal`, 'stop holdfast-etcd.service');
  const killed = await attempt(hosts, 1, LOAD);
  await reboot(hosts, 1);
  const waiting = await Promise.all([1, 2, 4].map((machine) => attempt(hosts, machine, LOAD)));
  await until(() => logOf('holdfast-restore', 1).includes('etcd on m3 has other data'), SLOWLY);
  await reboot(hosts, 4);
  const listeningEarly = await listening();

  // Without m3, no member is left that has the replaced data.
  await hosts.powerOff(3);
  const acceptors = (): number[] => ALL.filter((one) => logOf('holdfast-restore', one).includes('Accepting'));
  await until(() => acceptors().length > 0, SLOWLY);
  await reboot(hosts, acceptors()[0]);
  await serving(hosts, 3);

  await hosts.powerOn(3);
  await shellOn(hosts, 3, 'systemctl boot');
  await until(() => logOf('holdfast-etcd', 3).includes('cluster ID mismatch'), SLOWLY);
  const late = await loadToTheEnd(hosts, 3);
  // Now there is no quorum without the late member.
  await serving(hosts, 4);
  await hosts.powerOff(2);
  const last = await serving(hosts, 3);
  const etcdFolder = `${systemOf(1)}/var/lib/holdfast-etcd`;
  return {
    ...{ grown, unprepared, whileRunning, tooShort, killed, waiting, listeningEarly, late, last, lostToken },
    acceptors: acceptors(),
    isSavedHeld: await isHeld(hosts, 'saved'),
    nextToken: await acquire(hosts, 'lost', '1s'),
    etcdFiles: readdirSync(etcdFolder),
    owners: [`${etcdFolder}/member/snap/db`, `${systemOf(1)}/etc/holdfast`].map((path) => statSync(path).uid),
    repeated: [await attempt(hosts, 1, LOAD), await attempt(hosts, 1, PREPARE_BRIEFLY)],
  };
}

/** A new cluster of one machine takes over a backup, and then loses its disk. */
async function lostCluster() {
  const hosts = await hostsFor([1, 2]);
  await addTool('etcdutl', [2]);
  const other = ADMIN.replace('prod', 'other');
  await Promise.all(
    ['prod', 'other'].map((out, i) =>
      shellOn(
        hosts,
        i + 1,
        `holdfast cluster create m1=${addressOf(i + 1)} --out ${out}; holdfast cluster install ${out}/m1`,
      ),
    ),
  );
  await serving(hosts, 1);
  const pin = commandsOf('deploy', 'Connecting applications')[0].trim().split('\n').at(-1)!;
  const id = /\b[\da-f]{16}\b/.exec(await shellOn(hosts, CLIENTS, ADMIN + pin))![0];
  await acquire(hosts, 'saved', '1h');
  await shellOn(hosts, 1, BACKUP);
  await hosts.powerOff(1);

  await serving(hosts, 1, other);
  const rejected = await attempt(hosts, 2, PREPARE_BRIEFLY);
  const listeningThen = await listening();
  await shellOn(hosts, 2, `${PREPARE_BRIEFLY} --replace-cluster`);
  const replaced = await loadToTheEnd(hosts, 2);
  const pinned = `${other}export HOLDFAST_CLUSTER_ID=${id}\n`;
  await serving(hosts, 1, pinned);
  const held = [await isHeld(hosts, 'saved', pinned)];

  await reboot(hosts, 2, 'rm -r /var/lib/holdfast /var/lib/holdfast-etcd');
  await shellOn(hosts, 2, `${PREPARE_BRIEFLY} --attempt 2`);
  const again = await loadToTheEnd(hosts, 2);
  await serving(hosts, 1, pinned);
  held.push(await isHeld(hosts, 'saved', pinned));
  return { id, rejected, listeningThen, replaced, again, held, etcdLog: logOf('holdfast-etcd', 2) };
}

export const RESTORES = { 'interrupted-restore': interruptedRestore, 'lost-cluster': lostCluster };

export type RestoreReport<Name extends keyof typeof RESTORES> = Awaited<ReturnType<(typeof RESTORES)[Name]>>;
