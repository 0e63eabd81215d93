/** Upgrades three machines that the latest release has set up, rolls them back, and upgrades them again, under load. */
import assert from 'node:assert/strict';
import { rmSync, symlinkSync } from 'node:fs';
import { join } from 'node:path';
import type * as Client from '../../src/client/index.ts';
import { MACHINES } from '../guide.ts';
import { until } from '../patience.ts';
import { PATIENT_REQUEST_MS, PATIENT_SERVER } from '../servers/failure-timeout.ts';
import { pause, ROOT } from '../servers/holdfast.ts';
import { LATEST_RELEASE, provideRelease } from '../servers/release.ts';
import { addressOf, CLIENTS, type Hosts } from './hosts.ts';
import { onMachine, systemOf } from './machine-system.ts';
import { installMachines, shellOn } from './machines.ts';
import { ADMIN, attempt, hostsFor, serving, SLOWLY } from './operator.ts';

const CALLERS = 4;
const CALL_EVERY_MS = 10;
const ALLOW_ROLLBACK = 'echo HOLDFAST_ALLOW_ROLLBACK=on >>/etc/holdfast/holdfast.env';
const FORBID_ROLLBACK = 'sed -i /ALLOW_ROLLBACK/d /etc/holdfast/holdfast.env';

const urlOf = (machine: number): string => `https://${addressOf(machine)}:7420`;

function unpack(machine: number, program: string): void {
  onMachine(machine, '');
  const path = join(systemOf(machine), 'opt/holdfast');
  rmSync(path);
  symlinkSync(program, path);
}

async function roll(hosts: Hosts, program: string, script = ''): Promise<void> {
  for (const machine of MACHINES) {
    await shellOn(hosts, machine, `${script}\nsystemctl stop holdfast`);
    unpack(machine, program);
    await shellOn(hosts, machine, `systemctl start holdfast\n${ADMIN}holdfast wait --url ${urlOf(machine)}`);
  }
}

/** The clients of both versions hold a lock each, and take turns at a few others. */
async function startLoad(programs: readonly string[], apiKey: string) {
  const report = { turns: 0, errors: [] as string[] };
  const record = (error: unknown): void => void report.errors.push(String(error));
  const lastTokens = new Map<string, number>();
  const inUse = new Set<string>();
  const work = async ({ name, fencingToken }: Client.Lock): Promise<void> => {
    assert.ok(!inUse.has(name), `${name} has two holders`);
    assert.ok(fencingToken > (lastTokens.get(name) ?? 0), `the token of ${name} has not risen`);
    lastTokens.set(name, fencingToken);
    inUse.add(name);
    await pause(1);
    inUse.delete(name);
    report.turns++;
  };
  const stop = new AbortController();
  const running: Promise<void>[] = [];
  for (const program of programs) {
    const { Holdfast } = (await import(join(program, 'dist/client/index.js'))) as typeof Client;
    const client = new Holdfast({ url: MACHINES.map(urlOf), apiKey, timeoutMs: PATIENT_REQUEST_MS });
    const held = await client.acquire(`held/${program}`);
    const keepCalling = async (name: string): Promise<void> => {
      for (; !stop.signal.aborted; await pause(CALL_EVERY_MS))
        await client.using(name, { waitMs: PATIENT_REQUEST_MS }, work).catch(record);
      await held.renew().catch(record);
    };
    running.push(...Array.from({ length: CALLERS }, (_, i) => keepCalling(`turns/${i}`)));
  }
  return async () => {
    stop.abort();
    await Promise.all(running);
    return report;
  };
}

export async function runUpgrade() {
  const release = (await provideRelease(LATEST_RELEASE)).path;
  const hosts = await hostsFor(MACHINES);
  for (const machine of [...MACHINES, CLIENTS]) unpack(machine, release);
  const apiKey = await installMachines(hosts, { settings: PATIENT_SERVER });
  await serving(hosts, 3);
  const stopLoad = await startLoad([release, ROOT], apiKey);
  const createKey = () => attempt(hosts, 1, `${ADMIN}holdfast keys create --cluster --principal shop`);
  const status = (): Promise<string> => until(() => shellOn(hosts, 1, `${ADMIN}holdfast status`), SLOWLY);

  await roll(hosts, ROOT, ALLOW_ROLLBACK);
  const keyBeforeFinal = await createKey();
  await roll(hosts, release, FORBID_ROLLBACK);
  const rolledBack = await status();
  await roll(hosts, ROOT);
  await until(async () => assert.match(await status(), /The upgrade is final/), SLOWLY);
  await shellOn(hosts, 1, 'holdfast cluster renew prod');
  for (const machine of MACHINES) await shellOn(hosts, machine, `holdfast cluster install prod/m${machine}`);
  return { keyBeforeFinal, rolledBack, upgraded: await status(), load: await stopLoad() };
}

export type UpgradeReport = Awaited<ReturnType<typeof runUpgrade>>;
