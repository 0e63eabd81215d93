/** What an operator does in every case of `holdfast cluster`. */
import assert from 'node:assert/strict';
import { symlinkSync } from 'node:fs';
import { until } from '../patience.ts';
import { provideTool } from '../servers/programs/table.ts';
import { CLIENTS, Hosts } from './hosts.ts';
import { onMachine, systemOf } from './machine-system.ts';
import { shellOn } from './machines.ts';

export const ADMIN = 'set -a; . prod/admin.env; set +a\n';
export const SLOWLY = { timeout: 120_000, interval: 250 };

export interface Ended {
  readonly code: number;
  /** Both streams. */
  readonly output: string;
}

export async function hostsFor(machines: readonly number[]): Promise<Hosts> {
  const hosts = await Hosts.create();
  for (const machine of machines) await hosts.powerOn(machine);
  return hosts;
}

export async function addTool(name: 'etcdctl' | 'etcdutl', machines: readonly number[]): Promise<void> {
  const { path } = await provideTool(name);
  for (const machine of machines) {
    onMachine(machine, '');
    symlinkSync(path, `${systemOf(machine)}/usr/local/sbin/${name}`);
  }
}

/** Runs a script that may fail. */
export function attempt(hosts: Hosts, machine: number, script: string): Promise<Ended> {
  return shellOn(hosts, machine, `exec 2>&1\n${script}`).then(
    (output) => ({ code: 0, output }),
    ({ code, stdout }: { code: number | null; stdout: string }) => ({ code: code ?? 137, output: stdout }),
  );
}

/** Cuts the power, runs the script on the machine's disks, and starts its units again. */
export async function reboot(hosts: Hosts, machine: number, meanwhile = ''): Promise<void> {
  await hosts.powerOff(machine);
  await hosts.powerOn(machine);
  await shellOn(hosts, machine, `${meanwhile}\nsystemctl boot`);
}

/** Returns the addresses of the processes, once that many serve. */
export function serving(hosts: Hosts, count: number, admin = ADMIN): Promise<string[]> {
  return until(async () => {
    const output = await shellOn(
      hosts,
      CLIENTS,
      `${admin}holdfast wait --timeout 1m >&2; holdfast status --json || true`,
    );
    const { processes } = JSON.parse(output) as {
      processes: { address: string; state: string; slots: number }[];
    };
    const addresses = processes
      .filter(({ state, slots }) => state === 'serving' && slots > 0)
      .map((one) => one.address);
    assert.equal(addresses.length, count, output);
    return addresses;
  }, SLOWLY);
}
