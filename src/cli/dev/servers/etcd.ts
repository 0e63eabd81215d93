/** etcd clusters on 127.0.0.1, with fsync, for `holdfast up`, the tests and the benchmarks. */
import { execFile } from 'node:child_process';
import { join } from 'node:path';
import { promisify } from 'node:util';
import type { Say } from '../programs/provide.ts';
import type { Binary } from '../programs/provisioner.ts';
import { provideProgram } from '../programs/table.ts';
import { freePorts, isFree } from './ports.ts';
import { poll, Supervisor } from './supervisor.ts';

const GiB = 1024 ** 3;

/**
 * The settings of docs/operating/etcd.md, which a test compares with the files in deploy/. In etcd 3.6 these
 * names lost the prefix `experimental-`. A setting that a version has under neither name is left out.
 */
export const ETCD_SETTINGS: readonly (readonly [string, string])[] = [
  ['quota-backend-bytes', String(8 * GiB)],
  ['compaction-batch-limit', '500'],
  ['compaction-sleep-interval', '5ms'],
];

export interface EtcdOptions {
  /** Created if missing. Each member's data and log are in a subfolder with its name. */
  readonly dataFolder: string;
  readonly members?: 1 | 3;
  /**
   * The client and peer port of each member, in pairs. With `tls`, one health
   * port per member follows. Default: free ports.
   */
  readonly ports?: readonly number[];
  /** PEM files. Clients then need a certificate of this CA. */
  readonly tls?: { readonly ca: string; readonly cert: string; readonly key: string };
  readonly settings?: readonly (readonly [string, string])[];
  /** Environment variables to add to those of this process. */
  readonly env?: Readonly<Record<string, string>>;
  readonly binary?: Binary;
  readonly say?: Say;
  /**
   * Gives the members their own process group, so that Ctrl-C in the terminal
   * does not reach them and the parent can stop them in its own order.
   */
  readonly ownGroup?: boolean;
}

export interface EtcdCluster {
  readonly endpoints: readonly string[];
  readonly members: readonly EtcdMember[];
  readonly binary: Binary;
  stop(): Promise<void>;
}

/** Resolves once all members are healthy. Otherwise throws with the end of the log. */
export async function startEtcd(options: EtcdOptions): Promise<EtcdCluster> {
  const binary = options.binary ?? (await provideProgram('etcd', options.say));
  const count = options.members ?? 1;
  const ports = options.ports ?? (await freePorts(count * 3));
  const flags = await knownSettings(binary);
  const plans = Array.from({ length: count }, (_, i): MemberPlan => {
    return { name: `m${i}`, client: ports[i * 2], peer: ports[i * 2 + 1], health: ports[count * 2 + i] };
  });
  for (const { client } of plans) {
    // Another etcd there would pass the health check, while the new member exits.
    if (!(await isFree(client))) throw new Error(`cannot start etcd: port ${client} is in use`);
  }
  const cluster = plans.map((plan) => `${plan.name}=http://127.0.0.1:${plan.peer}`).join(',');
  const members = plans.map(
    (plan) => new EtcdMember(binary.path, parametersOf(plan, cluster, options, flags), plan, options),
  );
  const stop = async () => void (await Promise.all(members.map((member) => member.stop())));
  try {
    // In a cluster of three, a member becomes healthy only once a second one runs.
    for (const member of members) await member.launch();
    await Promise.all(members.map((member) => member.ready()));
  } catch (error) {
    await stop();
    throw error;
  }
  return { endpoints: members.map((member) => member.url), members, binary, stop };
}

interface MemberPlan {
  readonly name: string;
  readonly client: number;
  readonly peer: number;
  /** Port for health checks without a certificate. Only used with TLS. */
  readonly health: number | undefined;
}

function parametersOf(
  plan: MemberPlan,
  cluster: string,
  options: EtcdOptions,
  flags: ReadonlySet<string>,
): string[] {
  const client = `${options.tls === undefined ? 'http' : 'https'}://127.0.0.1:${plan.client}`;
  const peer = `http://127.0.0.1:${plan.peer}`;
  const all: (readonly [string, string])[] = [
    ['name', plan.name],
    ['data-dir', join(options.dataFolder, plan.name, 'data')],
    ['listen-client-urls', client],
    ['advertise-client-urls', client],
    ['listen-peer-urls', peer],
    ['initial-advertise-peer-urls', peer],
    ['initial-cluster', cluster],
    ['logger', 'zap'],
    ['log-level', 'warn'],
    ...ETCD_SETTINGS,
    ...(options.settings ?? []),
  ];
  if (options.tls !== undefined) {
    const { ca, cert, key } = options.tls;
    all.push(['cert-file', cert], ['key-file', key], ['trusted-ca-file', ca], ['client-cert-auth', 'true']);
    all.push(['listen-metrics-urls', `http://127.0.0.1:${plan.health}`]);
  }
  return spell(all, flags);
}

/** Returns the recommended settings as flags of this version of etcd. */
export async function recommendedFlags(binary: Binary): Promise<string[]> {
  return spell(ETCD_SETTINGS, await knownSettings(binary));
}

function spell(settings: typeof ETCD_SETTINGS, flags: ReadonlySet<string>): string[] {
  return settings.flatMap(([name, value]) => {
    const spelled = flags.has(name) ? name : `experimental-${name}`;
    return flags.has(spelled) ? [`--${spelled}=${value}`] : [];
  });
}

/** Returns the names of the flags that this version of etcd lists in its help. */
async function knownSettings(binary: Binary): Promise<Set<string>> {
  const { stdout, stderr } = await promisify(execFile)(binary.path, ['--help'], {
    maxBuffer: 16 * 1024 * 1024,
  });
  return new Set([...`${stdout}${stderr}`.matchAll(/--([a-z][a-z0-9-]+)/g)].map((match) => match[1]));
}

export class EtcdMember extends Supervisor {
  readonly url: string;

  constructor(command: string, args: readonly string[], plan: MemberPlan, options: EtcdOptions) {
    const { tls, dataFolder, env, ownGroup = false } = options;
    const url = `${tls === undefined ? 'http' : 'https'}://127.0.0.1:${plan.client}`;
    const healthUrl = `http://127.0.0.1:${tls === undefined ? plan.client : plan.health}/health`;
    super({
      name: `etcd at ${url}`,
      log: join(dataFolder, plan.name, 'etcd.log'),
      prepare: () => ({ command, args, env: { ...environment(), ...env }, detached: ownGroup }),
      isReady: async () => ((await (await poll(healthUrl)).json()) as { health?: string }).health === 'true',
      stopMs: 5_000,
    });
    this.url = url;
  }
}

/** Removes ETCD_… variables, because etcd reads settings from them. */
function environment(): NodeJS.ProcessEnv {
  return Object.fromEntries(Object.entries(process.env).filter(([name]) => !name.startsWith('ETCD_')));
}
