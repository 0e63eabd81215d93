/** How to reach a process, also one with TLS, an API key, and a rate limit and quotas that no load reaches. */
import { readFileSync } from 'node:fs';
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { Agent, request } from 'undici';
import { localTls } from '../../src/cli/dev/local-authority.ts';
import { makeKey } from '../../src/platform/config/access/keys.ts';
import type { Cluster } from '../../harness/servers/cluster.ts';
import { type HoldfastServer, type ServerOptions, spawnHoldfast } from '../../harness/servers/holdfast.ts';
import { until } from '../../harness/patience.ts';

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
  readonly caFile?: string | undefined;
  readonly apiKey?: string | undefined;
  /** Both return the body of the response, and throw unless it is a success. */
  get(path: string): Promise<string>;
  post(path: string, body: object): Promise<string>;
}

export function targetOf(server: HoldfastServer, apiKey?: string, caFile?: string): Target {
  const url = caFile === undefined ? server.url : server.url.replace('http', 'https');
  const tls =
    caFile === undefined ? {} : { dispatcher: new Agent({ connect: { ca: readFileSync(caFile) } }) };
  const headers = {
    'content-type': 'application/json',
    ...(apiKey && { authorization: `Bearer ${apiKey}` }),
  };
  const call = async (path: string, sent?: object): Promise<string> => {
    const post = sent && { method: 'POST', body: JSON.stringify(sent) };
    const { statusCode, body } = await request(url + path, { headers, ...tls, ...post });
    const text = await body.text();
    if (statusCode >= 300) throw new Error(`${url}${path} responded with ${statusCode}: ${text}`);
    return text;
  };
  const wsUrl = `${url.replace('http', 'ws').replace('//', apiKey ? `//:${apiKey}@` : '//')}/v1/ws`;
  return { server, wsUrl, caFile, apiKey, get: call, post: call };
}

/** Writes a file for `--keys`, with one key and its limits, and the entries of `others`. */
export async function writeKeys(folder: string): Promise<{ key: string; file: string }> {
  const { key, id, hash } = makeKey();
  const file = join(folder, 'keys.yaml');
  const keys = [{ id, hash, principal: PRINCIPAL, rights: ['lock', 'read', 'operate'] }];
  await writeFile(file, JSON.stringify({ keys, limits: LIMITS }));
  return { key, file };
}

/** Starts one process with TLS, and waits until it serves. */
export async function startSecured(
  cluster: Cluster,
  options: Omit<ServerOptions, 'folder'>,
): Promise<Target> {
  const { folder } = cluster;
  const tls = await localTls(join(folder, 'tls'), Date.now());
  const { key, file } = await writeKeys(folder);
  const args = ['--tls-cert', tls.cert, '--tls-key', tls.key, '--keys', file, ...(options.args ?? [])];
  const server = cluster.stopLater(await spawnHoldfast({ ...options, folder, args }));
  const target = targetOf(server, key, tls.ca);
  await server.listening();
  for (let i = 0; i < PROBES; i++) await getWhenReady(target, `/v1/locks/is-it-serving-${i}`);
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
