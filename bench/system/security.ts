/** Runs Holdfast with TLS, an API key, and a rate limit and quotas that no load reaches. */
import { readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { Agent, request } from 'undici';
import { localTls } from '../../src/cli/dev/local-authority.ts';
import { makeKey } from '../../src/platform/config/access/keys.ts';
import type { Cluster } from '../../test/servers/cluster.ts';
import { type HoldfastServer, type ServerOptions, spawnHoldfast } from '../../test/servers/holdfast.ts';
import { until } from '../../test/patience.ts';

const PRINCIPAL = 'load';
const LIMITS = [
  { principal: PRINCIPAL, requestsPerSecond: 10_000_000, locks: 100_000_000, sockets: 100_000 },
  { namespace: 'default', locks: 100_000_000 },
];
const READY_MS = 90_000;
/** Reads of this many locks show that the slots have owners. */
const PROBES = 64;

/** A running process, and how to reach it. */
export interface Target {
  readonly server: HoldfastServer;
  /** The URL for the load driver, with the API key if one is needed. */
  readonly wsUrl: string;
  /** The certificate authority that the load driver must trust. */
  readonly caFile?: string;
  /** Returns the body of the response. Throws unless the status is 200. */
  get(path: string): Promise<string>;
}

export function plainTarget(server: HoldfastServer): Target {
  return { server, wsUrl: server.wsUrl, get: (path) => getText(server.url + path) };
}

/** A process that needs an API key, without TLS. */
export function keyedTarget(server: HoldfastServer, key: string): Target {
  const headers = { authorization: `Bearer ${key}` };
  const wsUrl = server.wsUrl.replace('//', `//:${key}@`);
  return { server, wsUrl, get: (path) => getText(server.url + path, { headers }) };
}

/** Writes a file for `--keys`, with one key and its limits. */
export async function writeKeys(folder: string): Promise<{ key: string; keysFile: string }> {
  const { key, id, hash } = makeKey();
  const keysFile = join(folder, 'keys.yaml');
  const keys = [{ id, hash, principal: PRINCIPAL, rights: ['lock', 'read', 'operate'] }];
  await writeFile(keysFile, JSON.stringify({ keys, limits: LIMITS }));
  return { key, keysFile };
}

/** Starts one process on the cluster's shards, and waits until it serves. */
export async function startSecured(
  cluster: Cluster,
  options: Omit<ServerOptions, 'folder'> = {},
): Promise<Target> {
  const { folder, endpoints: etcd } = cluster;
  const tls = await localTls(join(folder, 'tls'), Date.now());
  const { key, keysFile } = await writeKeys(folder);
  const args = ['--tls-cert', tls.cert, '--tls-key', tls.key, '--keys', keysFile, ...(options.args ?? [])];
  const server = cluster.stopLater(await spawnHoldfast({ etcd, ...options, folder, args }));
  const dispatcher = new Agent({ connect: { ca: await readFile(tls.ca) } });
  const headers = { authorization: `Bearer ${key}` };
  const target: Target = {
    server,
    wsUrl: `wss://:${key}@127.0.0.1:${server.port}/v1/ws`,
    caFile: tls.ca,
    get: (path) => getText(`https://127.0.0.1:${server.port}${path}`, { dispatcher, headers }),
  };
  try {
    await server.listening();
    for (let i = 0; i < PROBES; i++) await getWhenReady(target, `/v1/locks/is-it-serving-${i}`);
  } catch (error) {
    await server.kill();
    throw error;
  }
  return target;
}

/** Retries the request until it succeeds, the process ends, or the time is up. */
export async function getWhenReady(target: Target, path: string): Promise<string> {
  const get = async (): Promise<string | undefined> =>
    target.server.isRunning ? target.get(path) : undefined;
  const text = await until(get, { timeout: READY_MS, interval: 20 });
  if (text === undefined) throw new Error(`holdfast ended while starting: ${target.server.output}`);
  return text;
}

async function getText(
  url: string,
  options: { dispatcher?: Agent; headers?: Record<string, string> } = {},
): Promise<string> {
  const { statusCode, body } = await request(url, options);
  const text = await body.text();
  if (statusCode !== 200) throw new Error(`${url} responded with ${statusCode}: ${text}`);
  return text;
}
