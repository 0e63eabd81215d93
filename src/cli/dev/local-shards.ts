/**
 * Runs single-member etcd shards on this machine, with fsync, and records their ports for the next start:
 *
 *   data/up/            --data
 *     up.json           ports of the shards and processes, reused at the next start
 *     shards.yaml       for the server, and for a second one (`holdfast serve --shards …`)
 *     s0/ s1/ …         each etcd's data and log
 *     p0/ p1/ …         with --processes: each one's data
 *     haproxy.cfg       with --processes
 */
import { existsSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { stringify } from 'yaml';
import * as z from 'zod';
import { ConfigError } from '../../platform/config/error.ts';
import { LIMITS } from '../../platform/limits.ts';
import { reportExit } from './servers/children.ts';
import { startEtcd, type EtcdCluster, type EtcdOptions } from './servers/etcd.ts';
import { freePorts, isFree, reserve } from './servers/ports.ts';
import { provideProgram } from './programs/table.ts';
import { CommandError, Exit } from '../exit.ts';
import type { Say } from './programs/provide.ts';

const SHARDS_MAX = 9;
/** The ports of the shards.yaml at the root of the tree: s0 2379 and 2380, s1 12379 and 12380, … */
const FIRST_PORT = 2_379;
const PORT_STEP = 10_000;
const PORTS_END = 65_000;

const planSchema = z.strictObject({
  shards: z.array(z.strictObject({ name: z.string(), client: z.int(), peer: z.int() })).min(1),
  processes: z.array(z.strictObject({ name: z.string(), port: z.int() })).default([]),
});
type Plan = z.infer<typeof planSchema>;

export interface LocalShards {
  /** Path of the shards file for `holdfast serve`. */
  readonly shardsFile: string;
  stop(): Promise<void>;
}

/**
 * Starts the shards in `folder`. The first time, creates `count` of them.
 *
 * @param count by default the number that the folder already has, or 2 for a new folder
 * @throws ConfigError, CommandError
 */
export async function startLocalShards(
  folder: string,
  count: number | undefined,
  say: Say,
): Promise<LocalShards> {
  if (count !== undefined && (count < 1 || count > SHARDS_MAX)) {
    throw new ConfigError(`--shards is ${count}; allowed: an integer 1–${SHARDS_MAX}`);
  }
  const root = resolve(folder);
  process.on('SIGINT', abort);
  process.on('SIGTERM', abort);
  // etcd stores the tokens of the locks here.
  mkdirSync(root, { recursive: true, mode: 0o700 });
  const plan = await planOf(root, count);
  const binary = await provideProgram('etcd', say).catch((error: Error) => {
    throw new CommandError(Exit.unavailable, error.message, { cause: error });
  });
  say(`etcd ${binary.version} (${binary.path}), data in ${root}`);
  const clusters: EtcdCluster[] = [];
  const stop = async (): Promise<void> => {
    await Promise.all(clusters.map((cluster) => cluster.stop()));
  };
  try {
    for (const shard of plan.shards) {
      await mustBeFree(shard.name, [shard.client, shard.peer], planPath(root));
      const options: EtcdOptions = {
        binary,
        dataFolder: join(root, shard.name),
        ports: [shard.client, shard.peer],
        ownGroup: true,
        say,
      };
      const cluster = await startEtcd(options);
      clusters.push(cluster);
      const consequence = `its locks are unavailable until holdfast up is restarted. Its log is in ${options.dataFolder}`;
      reportExit(cluster.members[0].pid, `etcd of shard ${shard.name}`, consequence, say);
      say(`shard ${shard.name}: etcd on http://127.0.0.1:${shard.client}`);
    }
  } catch (error) {
    await stop();
    if (error instanceof CommandError) throw error;
    throw new CommandError(Exit.unavailable, `cannot start the shards: ${(error as Error).message}`, {
      cause: error,
    });
  }
  process.off('SIGINT', abort);
  process.off('SIGTERM', abort);
  return { shardsFile: writeShardsFile(root, plan), stop };
}

/** A shard or process must keep its ports, so that others find it at the same address. */
async function mustBeFree(name: string, ports: readonly number[], path: string): Promise<void> {
  for (const port of ports) {
    if (await isFree(port)) continue;
    throw new CommandError(
      Exit.unavailable,
      `port ${port}, which ${name} used last time, is in use: stop the program that listens there, ` +
        `or replace it with a free port in ${path}`,
    );
  }
}

/**
 * Handles signals while the shards start: `exit` also ends the children, which
 * the default action of a signal would not.
 */
function abort(): void {
  process.exit(130);
}

async function planOf(root: string, count: number | undefined): Promise<Plan> {
  if (existsSync(planPath(root))) {
    const plan = readPlan(root);
    if (count !== undefined && count !== plan.shards.length) {
      throw new ConfigError(
        `--shards is ${count}; allowed: ${plan.shards.length}, the number of shards in ${root}, or another --data`,
      );
    }
    return plan;
  }
  const shards: Plan['shards'] = [];
  for (let i = 0; i < (count ?? 2); i++) {
    const [client, peer] = await portsOf(i);
    shards.push({ name: `s${i}`, client, peer });
  }
  return writePlan(root, { shards, processes: [] });
}

function writePlan(root: string, plan: Plan): Plan {
  writeFileSync(planPath(root), `${JSON.stringify(plan, null, 2)}\n`);
  return plan;
}

function planPath(root: string): string {
  return join(root, 'up.json');
}

function readPlan(root: string): Plan {
  const path = planPath(root);
  try {
    return planSchema.parse(JSON.parse(readFileSync(path, 'utf8')));
  } catch {
    throw new ConfigError(
      `${path} is damaged or not from holdfast up; restore it, or delete it to start with new shards`,
    );
  }
}

/**
 * Uses the default ports of etcd if they are free, so that its own tools find
 * it. Otherwise uses any free ports.
 */
async function portsOf(shard: number): Promise<number[]> {
  const client = FIRST_PORT + shard * PORT_STEP;
  const usual = client < PORTS_END ? [client, client + 1] : [];
  const free = await Promise.all(usual.map(reserve));
  return usual.length > 0 && free.every(Boolean) ? usual : freePorts(2);
}

/**
 * Returns name and port of `count` processes behind a balancer on `frontPort`.
 * Reuses those of the last start, and adds new ones as needed.
 */
export async function processPorts(
  folder: string,
  count: number,
  frontPort: number,
): Promise<Plan['processes']> {
  const root = resolve(folder);
  const plan = readPlan(root);
  const processes = [...plan.processes];
  const isTaken = (port: number): boolean => processes.some((one) => one.port === port);
  for (let i = processes.length; i < count; i++) {
    const usual = frontPort + 1 + i;
    const isUsable = usual < PORTS_END && !isTaken(usual) && (await isFree(usual));
    processes.push({ name: `p${i}`, port: isUsable ? usual : (await freePorts(1))[0] });
  }
  for (const { name, port } of plan.processes.slice(0, count)) await mustBeFree(name, [port], planPath(root));
  if (processes.length > plan.processes.length) writePlan(root, { ...plan, processes });
  return processes.slice(0, count);
}

function writeShardsFile(root: string, plan: Plan): string {
  const path = join(root, 'shards.yaml');
  const shards = plan.shards.map(({ name, client }) => {
    return { name, engine: 'etcd', endpoints: [`http://127.0.0.1:${client}`], weight: 1 };
  });
  writeFileSync(path, `# Written by holdfast up.\n${stringify({ slots: LIMITS.slots, shards })}`);
  return path;
}
