/** The three machines of docs/operating/deploy.md, with default settings, each on a host of its own. */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { Agent, fetch } from 'undici';
import { trustAuthority } from '../../src/cli/client/trust.ts';
import { MACHINES, START_ETCD, START_HOLDFAST } from '../guide.ts';
import { until } from '../patience.ts';
import { TEST_FRONT } from '../servers/front.ts';
import { addressOf, CLIENTS, Hosts } from './hosts.ts';
import { onMachine } from './machine-system.ts';

/** A process that has failed repeatedly gets no slots for a while. */
const SETTLING = { timeout: 120_000, interval: 250 };
const QUERY_MS = 4_000;
/** An even share is 1,365. */
const SHARE_MIN = 1_200;
const DIRECT = '--direct-routing';

interface EtcdStatus {
  readonly leader: string;
  readonly header: { readonly member_id: string };
}

/** The published times of the faults are those of Holdfast without TLS, so its cases need this variable for TLS. */
const HAS_TLS = Boolean(process.env['HOLDFAST_TEST_TLS']);
const ALLOW_ROUTING = "sed -i 's/^\\( *- \\)operate$/&\\n\\1route/' /etc/holdfast/keys.yaml";
const DISABLE_TLS = 'sed -i /^HOLDFAST_TLS_/d /etc/holdfast/holdfast.env';

export const urlOf = (machine: number): string =>
  `${HAS_TLS ? 'https' : 'http'}://${addressOf(machine)}:7420`;

/** Runs a script on a host, with the files of its machine. Returns the output. */
export const shellOn = (hosts: Hosts, machine: number, script: string): Promise<string> =>
  hosts.call(machine, onMachine(machine, script));

/** Creates the folder `prod`, and installs it on three hosts. Nothing runs yet. Returns the admin's API key. */
export async function installMachines(hosts: Hosts, names = MACHINES.map(addressOf)): Promise<string> {
  const machines = names.map((host, i) => `m${i + 1}=${host}`).join(' ');
  await shellOn(hosts, CLIENTS, `holdfast cluster create ${machines} --out prod`);
  await Promise.all(MACHINES.map((one) => shellOn(hosts, one, `holdfast cluster install prod/m${one}`)));
  trustAuthority('prod/ca.crt');
  return /hf_\S+/.exec(readFileSync('prod/admin.env', 'utf8'))![0];
}

/** Starts the programs of both units. */
export function startUnits(hosts: Hosts, machine: number, flags = ''): void {
  const holdfast = `${START_HOLDFAST} --front ${TEST_FRONT} --log json ${flags}`;
  for (const [name, script] of Object.entries({ etcd: START_ETCD, holdfast }))
    hosts.run(machine, onMachine(machine, script), `${name}-${machine}.log`);
}

export class Machines {
  readonly hosts: Hosts;
  readonly folder: string;
  readonly apiKey: string;
  readonly headers: Record<string, string>;

  private constructor(hosts: Hosts, folder: string, apiKey: string) {
    this.hosts = hosts;
    this.folder = folder;
    this.apiKey = apiKey;
    this.headers = { authorization: `Bearer ${apiKey}` };
  }

  /** Resolves when the slots are balanced, and the member on `leader` leads etcd. */
  static async start(folder: string, leader: number): Promise<Machines> {
    const hosts = await Hosts.create();
    for (const machine of MACHINES) await hosts.powerOn(machine);
    const machines = new Machines(hosts, folder, await installMachines(hosts));
    for (const machine of MACHINES) {
      await shellOn(hosts, machine, HAS_TLS ? ALLOW_ROUTING : `${ALLOW_ROUTING}; ${DISABLE_TLS}`);
      startUnits(hosts, machine, DIRECT);
    }
    await until(() => machines.makeLeader(leader), SETTLING);
    await machines.balanced();
    return machines;
  }

  async boot(machine: number): Promise<void> {
    await this.hosts.powerOn(machine);
    startUnits(this.hosts, machine, DIRECT);
  }

  /** Resolves when every process is ready and owns its share of the slots. */
  async balanced(): Promise<void> {
    for (const machine of MACHINES) await until(() => this.hasShare(machine), SETTLING);
  }

  private async hasShare(machine: number): Promise<boolean> {
    const options = { headers: this.headers, signal: AbortSignal.timeout(QUERY_MS) };
    const { process, shards } = (await (await fetch(`${urlOf(machine)}/v1/cluster`, options)).json()) as {
      process: { id: string };
      shards: { owners: { process: string; slots: number }[] }[];
    };
    const own = shards[0].owners.filter((owner) => owner.process === process.id);
    const share = own.reduce((sum, { slots }) => sum + slots, 0);
    return share >= SHARE_MIN && (await fetch(`${urlOf(machine)}/readyz`, options)).ok;
  }

  /** Returns whether the member already leads. */
  private async makeLeader(machine: number): Promise<boolean> {
    const states = (await Promise.all(MACHINES.map((one) => this.callEtcd(one, 'status')))) as EtcdStatus[];
    const leader = 1 + states.findIndex((state) => state.leader === state.header.member_id);
    if (leader !== 0 && leader !== machine)
      await this.callEtcd(leader, 'transfer-leadership', { targetID: states[machine - 1].header.member_id });
    return leader === machine;
  }

  private async callEtcd(machine: number, method: string, request: object = {}): Promise<unknown> {
    const [ca, cert, key] = ['etcd-ca.crt', 'etcd.pem', 'etcd.pem'].map((name) =>
      readFileSync(join(this.folder, 'prod/m1', name)),
    );
    const response = await fetch(`https://${addressOf(machine)}:2379/v3/maintenance/${method}`, {
      method: 'POST',
      body: JSON.stringify(request),
      dispatcher: new Agent({ allowH2: false, connect: { ca, cert, key } }),
      signal: AbortSignal.timeout(QUERY_MS),
    });
    return response.json();
  }
}
