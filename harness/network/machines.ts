/** The three machines of docs/operating/deploy.md, with default settings, each on a host of its own. */
import { appendFileSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { getCACertificates, setDefaultCACertificates } from 'node:tls';
import { Agent, fetch } from 'undici';
import { variablesText } from '../../src/cli/cluster/variables.ts';
import { MACHINES } from '../guide.ts';
import { until } from '../patience.ts';
import { TEST_FRONT } from '../servers/front.ts';
import { addressOf, CLIENTS, Hosts } from './hosts.ts';
import { onMachine } from './machine-system.ts';

/** A process that has failed repeatedly gets no slots for a while. */
const SETTLING = { timeout: 120_000, interval: 250 };
const QUERY_MS = 4_000;
/** An even share is 1,365. */
const SHARE_MIN = 1_200;

interface EtcdStatus {
  readonly leader: string;
  readonly header: { readonly member_id: string };
}

/** The published times of the faults are those of Holdfast without TLS, so its cases need this variable for TLS. */
const HAS_TLS = Boolean(process.env['HOLDFAST_TEST_TLS']);
const ALLOW_ROUTING = "sed -i 's/^\\( *- \\)operate$/&\\n\\1route/' prod/m?/keys.yaml";
const DISABLE_TLS = 'sed -i /^HOLDFAST_TLS_/d prod/m?/holdfast.env';

export const urlOf = (machine: number): string =>
  `${HAS_TLS ? 'https' : 'http'}://${addressOf(machine)}:7420`;

/** Runs a script on a host, with the files of its machine. Returns the output. */
export const shellOn = (hosts: Hosts, machine: number, script: string): Promise<string> =>
  hosts.call(machine, onMachine(machine, script));

interface Setup {
  /** The host of each machine. */
  readonly names?: readonly string[];
  readonly settings?: Readonly<Record<string, string>>;
  /** A script that changes the folder before it is installed. */
  readonly edit?: string;
}

/** Creates the folder `prod`, and installs it on three hosts, which starts their units. Returns the admin's API key. */
export async function installMachines(
  hosts: Hosts,
  { names = MACHINES.map(addressOf), settings = {}, edit = '' }: Setup = {},
): Promise<string> {
  const machines = names.map((host, i) => `m${i + 1}=${host}`).join(' ');
  await shellOn(hosts, CLIENTS, `holdfast cluster create ${machines} --out prod\n${edit}`);
  const lines = variablesText({ HOLDFAST_FRONT: TEST_FRONT, HOLDFAST_LOG: 'json', ...settings });
  for (const machine of MACHINES) appendFileSync(`prod/m${machine}/holdfast.env`, lines);
  await Promise.all(MACHINES.map((one) => shellOn(hosts, one, `holdfast cluster install prod/m${one}`)));
  setDefaultCACertificates([...getCACertificates(), readFileSync('prod/ca.crt', 'utf8')]);
  return /hf_\S+/.exec(readFileSync('prod/admin.env', 'utf8'))![0];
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
    const apiKey = await installMachines(hosts, {
      settings: { HOLDFAST_DIRECT_ROUTING: 'on' },
      edit: HAS_TLS ? ALLOW_ROUTING : `${ALLOW_ROUTING}; ${DISABLE_TLS}`,
    });
    const machines = new Machines(hosts, folder, apiKey);
    await until(() => machines.makeLeader(leader), SETTLING);
    await machines.balanced();
    return machines;
  }

  async boot(machine: number): Promise<void> {
    await this.hosts.powerOn(machine);
    await shellOn(this.hosts, machine, 'systemctl boot');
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
