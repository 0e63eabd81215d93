/** The three machines of docs/operating/deploy.md, with default settings, each on a host of its own. */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { Agent, fetch } from 'undici';
import { configureMachines, inFolder, MACHINES, START_ETCD } from '../guide.ts';
import { until } from '../patience.ts';
import { TEST_FRONT } from '../servers/front.ts';
import { addressOf, Hosts } from './hosts.ts';

/** A process that has failed repeatedly gets no slots for a while. */
const SETTLING = { timeout: 120_000, interval: 250 };
const QUERY_MS = 4_000;
/** An even share is 1,365. */
const SHARE_MIN = 1_200;

interface EtcdStatus {
  readonly leader: string;
  readonly header: { readonly member_id: string };
}

export const urlOf = (machine: number): string => `http://${addressOf(machine)}:7420`;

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
    const apiKey = await configureMachines(folder, (machine, script) =>
      inFolder(folder, addressOf)(machine, script).replace('--right operate', '$& --right route'),
    );
    const machines = new Machines(hosts, folder, apiKey);
    for (const machine of MACHINES) await machines.boot(machine);
    await until(() => machines.makeLeader(leader), SETTLING);
    await machines.balanced();
    return machines;
  }

  async boot(machine: number): Promise<void> {
    const holdfast = `set -a; . /etc/holdfast/holdfast.env
      exec '${process.execPath}' "$(command -v holdfast)" serve --front ${TEST_FRONT} --direct-routing --log json --data /var/lib/data`;
    await this.hosts.powerOn(machine);
    for (const [name, script] of Object.entries({ etcd: START_ETCD, holdfast })) {
      const command = ['bash', '-ec', inFolder(this.folder, addressOf)(machine, script)];
      this.hosts.run(machine, command, join(this.folder, `${name}-${machine}.log`));
    }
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
    const [ca, cert, key] = ['ca.crt', 'tls.crt', 'tls.key'].map((name) =>
      readFileSync(join(this.folder, name)),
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
