/**
 * `holdfast up` (`npm run up`) starts real etcd shards and Holdfast on this
 * machine with one command, for trying out Holdfast and for developing it. It
 * runs either one service in this process, or N processes with HAProxy in front.
 */
import { mkdirSync } from 'node:fs';
import { resolve } from 'node:path';
import { readSettings, type Flags } from '../../platform/config/settings.ts';
import { CommandError, Exit, ignoreOutputErrors } from '../exit.ts';
import type { Binary } from './programs/provisioner.ts';
import { provideProgram } from './programs/table.ts';
import { startLocalArchive } from './local-archive.ts';
import { localTls, type LocalTls } from './local-authority.ts';
import { startLocalRedis } from './local-redis.ts';
import { processPorts, startLocalShards, type LocalShards } from './local-shards.ts';
import { isFree } from './servers/ports.ts';
import { MAIN, runProcesses, shellLine, tlsFlags } from './processes.ts';
import { startLocalObservers } from './observe/local-observers.ts';
import type { Say } from './programs/provide.ts';

export interface UpOptions {
  /** By default the number that the folder already has, or 2 for a new folder. */
  readonly shards?: number;
  /** Without it, the service runs in this process. */
  readonly processes?: number;
  /** Also start Redis, for cached reads. */
  readonly redis?: boolean;
  /** Also start Redis and the whole audit pipeline. */
  readonly full?: boolean;
  /** Also start Prometheus and Alertmanager, and Grafana if it is available. */
  readonly observe?: boolean;
  readonly data: string;
  readonly port?: string;
  readonly log?: string;
  readonly logLevel?: string;
  readonly tls?: boolean;
}

const say: Say = (line) => void process.stderr.write(`${line}\n`);

/** @throws ConfigError, CommandError */
export async function runUp(options: UpOptions): Promise<void> {
  ignoreOutputErrors();
  // SIGHUP means that the terminal was closed: stop like after Ctrl-C.
  process.on('SIGHUP', () => process.kill(process.pid, 'SIGTERM'));
  const own: Flags = {
    ...(options.port !== undefined && { port: options.port }),
    ...(options.log !== undefined && { log: options.log }),
    ...(options.logLevel !== undefined && { 'log-level': options.logLevel }),
  };
  const tls = options.tls ? await localTls(resolve(options.data, 'tls'), Date.now()) : undefined;
  if (options.processes !== undefined) return runUpWithProcesses(options, options.processes, own, tls);
  // A static import would split the bundle of `holdfast serve` into more files.
  const { runService } = await import('../serve.ts');
  const { port } = readSettings(own);
  const local = await observed(options, await startServers(options), [port], tls);
  const certificate = tls === undefined ? {} : { 'tls-cert': tls.cert, 'tls-key': tls.key };
  // Its data folder records the cluster, and so must be deleted together with the shards.
  const data = resolve(options.data, 'second');
  const ownFlags = ['--shards', local.shardsFile, '--port', String(port + 1), '--data', data];
  const second = [process.execPath, MAIN, 'serve', ...ownFlags, ...tlsFlags(tls), ...flagsOf(local)];
  say(`to start a second process, run in another terminal:\n  ${shellLine(second)}`);
  printTrustHint(tls);
  printAuditExample(local, port, tls);
  const settings = {
    ...own,
    ...certificate,
    shards: local.shardsFile,
    data: resolve(options.data, 'holdfast'),
    ...local.settings,
    ...('audit' in local.settings && { audit: resolve(options.data, local.settings['audit']) }),
  };
  await runService(readSettings(settings), local.stop);
}

/** Checks the settings, the port and HAProxy before it starts any server. */
async function runUpWithProcesses(
  options: UpOptions,
  count: number,
  own: Flags,
  tls: LocalTls | undefined,
): Promise<void> {
  const { port, log, logLevel, stopTimeoutMs } = readSettings(own);
  if (!(await isFree(port))) {
    throw new CommandError(Exit.unavailable, `cannot listen on 127.0.0.1:${port}: the port is in use`);
  }
  const haproxy = await findHaproxy();
  let local = await startServers(options);
  try {
    const backends = await processPorts(options.data, count, port);
    const ports = backends.map((backend) => backend.port);
    local = await observed(options, local, ports, tls);
    const folder = resolve(options.data);
    const { shardsFile, stop } = local;
    printTrustHint(tls);
    printAuditExample(local, port, tls);
    const flags = [...flagsOf(local), ...(options.logLevel === undefined ? [] : ['--log-level', logLevel])];
    await runProcesses({
      shardsFile,
      flags,
      folder,
      port,
      backends,
      haproxy,
      stopTimeoutMs,
      log,
      say,
      tls,
      stopShards: stop,
    });
  } catch (error) {
    await local.stop();
    throw error;
  }
}

function printTrustHint(tls: LocalTls | undefined): void {
  if (tls === undefined) return;
  const ca = shellLine([tls.ca]);
  say(
    `clients trust this service with curl --cacert ${ca}, commands with HOLDFAST_CA=${ca}, and Node with NODE_EXTRA_CA_CERTS=${ca}`,
  );
}

/** Prints example commands that acquire a lock and query its history. */
function printAuditExample({ auditFlags }: LocalServers, port: number, tls: LocalTls | undefined): void {
  if (auditFlags === undefined) return;
  const url = `${tls === undefined ? 'http' : 'https'}://127.0.0.1:${port}`;
  const command = (...words: string[]): string => shellLine([process.execPath, MAIN, ...words]);
  say('to take a lock and then see who held it, run in another terminal:');
  say(`  ${command('run', '--url', url, 'deploy', '--', 'sleep', '1')}`);
  say(`  ${command('audit', 'history', 'deploy', ...(auditFlags.length > 0 ? auditFlags : ['--url', url]))}`);
}

interface LocalServers extends LocalShards {
  /** Settings that connect the service to the other servers that were started. */
  readonly settings: Readonly<Record<string, string>>;
  /**
   * Flags for audit queries. Empty if the service itself responds to them, and undefined if there is no audit
   * trail.
   */
  readonly auditFlags: readonly string[] | undefined;
  /** HOST:PORT of the audit sink's metrics, if there is a sink. */
  readonly sink: string | undefined;
}

async function startServers({ data, shards, redis, full }: UpOptions): Promise<LocalServers> {
  const folder = resolve(data);
  // Create the folder before any server does, and make it private: etcd stores the lock tokens in it.
  mkdirSync(folder, { recursive: true, mode: 0o700 });
  const stops: (() => Promise<void>)[] = [];
  const stop = async (): Promise<void> => void (await Promise.all(stops.map((end) => end())));
  const settings: Record<string, string> = {};
  let auditFlags: string[] | undefined;
  let sink: string | undefined;
  try {
    if (redis || full) {
      const cache = await startLocalRedis(folder, say).catch((error: Error) => {
        if (!full) throw new CommandError(Exit.unavailable, error.message, { cause: error });
        say(`no Redis: ${error.message}`);
      });
      if (cache) stops.push(() => cache.stop());
      if (cache) settings['redis'] = cache.url;
    }
    if (full) {
      const archive = await startLocalArchive(folder, say);
      if (archive !== undefined) stops.push(() => archive.stop());
      // Without the archive the service itself keeps the trail, each process in its own folder.
      if (archive === undefined) settings['audit'] = 'audit';
      else settings['kafka'] = archive.kafka;
      sink = archive?.metrics;
      auditFlags = archive === undefined ? [] : ['--postgres', archive.postgresUrl];
    }
    const local = await startLocalShards(data, shards, say);
    stops.push(local.stop);
    return { shardsFile: local.shardsFile, stop, settings, auditFlags, sink };
  } catch (error) {
    await stop();
    throw error;
  }
}

/** With `--observe`, starts the monitoring servers, which are then stopped together with the others. */
async function observed(
  { data, observe }: UpOptions,
  local: LocalServers,
  processes: readonly number[],
  tls: LocalTls | undefined,
): Promise<LocalServers> {
  if (!observe) return local;
  const { shardsFile, settings, sink, stop } = local;
  const servers = { processes, tls, shardsFile, redis: settings['redis'], sink };
  try {
    const observers = await startLocalObservers(resolve(data), servers, say);
    return { ...local, stop: async () => void (await Promise.all([stop(), observers.stop()])) };
  } catch (error) {
    await stop();
    throw new CommandError(Exit.unavailable, (error as Error).message, { cause: error });
  }
}

function flagsOf({ settings }: LocalServers): string[] {
  return Object.entries(settings).flatMap(([name, value]) => [`--${name}`, value]);
}

async function findHaproxy(): Promise<Binary> {
  return provideProgram('haproxy', say).catch((error: Error) => {
    throw new CommandError(Exit.unavailable, error.message, { cause: error });
  });
}
