/**
 * All clients read the commands' variables in the same way.
 *
 * Each program gets a mode, a URL, a key and a cluster's id, and prints `ok` or an error for a call of its client from
 * the environment. In the mode `options`, it also passes the key and the id. In `both`, it then tries the constructor.
 */
import { X509Certificate } from 'node:crypto';
import { once } from 'node:events';
import { writeFile } from 'node:fs/promises';
import http from 'node:http';
import { type AddressInfo, connect, type Server } from 'node:net';
import { join } from 'node:path';
import { type Duplex, pipeline } from 'node:stream';
import tls from 'node:tls';
import { beforeAll, describe, expect, test } from 'vitest';
import { ROOT, startHoldfast } from '../../harness/servers/holdfast.ts';
import { buildJavaProgram, JAVA_DRIVER, QUICK_JAVA } from '../../harness/servers/programs/java.ts';
import { provideTool } from '../../harness/servers/programs/table.ts';
import { createAuthority } from '../../src/cli/dev/local-authority.ts';
import { makeKey } from '../../src/platform/config/access/keys.ts';
import { useFolder } from '../folder.ts';
import { DRIVERS, goMissing, javaMissing, PYTHON, PYTHON_CLIENT, pythonMissing, run } from './toolchains.ts';

const folder = useFolder();
const SCRIPT = join(DRIVERS, 'from-env.mjs');
const { key, ...stored } = makeKey();
const [authority, other] = await Promise.all([createAuthority(Date.now()), createAuthority(Date.now())]);
const FILES = {
  'ca.pem': authority.cert,
  'other.pem': other.cert,
  'windows.pem': `\ufeff${authority.cert}\n${other.cert}`.replaceAll('\n', '\r\n'),
  'utf-16.pem': Buffer.from(`\ufeff${authority.cert}`, 'utf16le'),
  'keys.yaml': JSON.stringify({ keys: [{ ...stored, principal: 'shop', rights: ['lock'] }] }),
};
let url: string;
let proxyUrl: string;
let clusterId: string;
let tunnels = 0;

async function listen(server: Server): Promise<number> {
  await once(server.listen(0, '127.0.0.1'), 'listening');
  return (server.address() as AddressInfo).port;
}

const forward = (socket: Duplex, port: number) =>
  pipeline(socket, connect(port, '127.0.0.1'), socket, () => {});

beforeAll(async () => {
  for (const [name, content] of Object.entries(FILES)) await writeFile(join(folder, name), content);
  const server = await startHoldfast({ folder, args: ['--keys', join(folder, 'keys.yaml')], apiKey: key });
  const response = await fetch(`${server.url}/v1/locks/a`, { headers: { authorization: `Bearer ${key}` } });
  clusterId = response.headers.get('holdfast-cluster')!;
  const secure = tls.createServer(await authority.issue(), (socket) => forward(socket, server.port));
  const port = await listen(secure);
  const proxy = http.createServer().on('connect', (_, socket) => {
    tunnels++;
    socket.write('HTTP/1.1 200 OK\r\n\r\n');
    forward(socket, port);
  });
  [url, proxyUrl] = [`https://127.0.0.1:${port}`, `http://127.0.0.1:${await listen(proxy)}`];
  return () => {
    for (const one of [secure, proxy]) one.close();
    return server.kill();
  };
});

async function linesOf(
  command: readonly string[],
  variables: NodeJS.ProcessEnv,
  mode = 'one',
): Promise<string[]> {
  const right = {
    HOLDFAST_URL: url,
    HOLDFAST_API_KEY: key,
    HOLDFAST_CA: 'ca.pem',
    HOLDFAST_CLUSTER_ID: clusterId,
  };
  const env = { PYTHONPATH: join(PYTHON_CLIENT, 'src'), ...right, ...variables };
  return (await run(folder, [...command, mode, url, key, clusterId], env)).trim().split('\n');
}

async function buildGo(): Promise<string[]> {
  const program = join(ROOT, 'build/clients/go-from-env');
  await run(join(DRIVERS, 'go'), ['go', 'build', '-o', program, './fromenv']);
  return [program];
}

const buildJava = async () => [
  ...QUICK_JAVA,
  '-cp',
  await buildJavaProgram(JAVA_DRIVER),
  'dev.holdfast.driver.FromEnv',
];
const ONLY_THE_FIRST = ['ok', expect.stringMatching(/^unavailable: /)];

describe.for([
  { name: 'TypeScript', isMissing: false, build: () => [process.execPath, SCRIPT, 'websocket'] },
  { name: 'Python', isMissing: pythonMissing, build: () => [PYTHON, join(DRIVERS, 'from_env.py')] },
  { name: 'Go', isMissing: goMissing, build: buildGo },
  { name: 'Java', isMissing: javaMissing, build: buildJava },
])('$name', ({ name, isMissing, build }) => {
  const options = { skip: isMissing };
  let command: string[];
  beforeAll(async () => void (isMissing || (command = await build())));

  test('trusts the authority, which a client from the constructor then does not', options, async () => {
    expect(await linesOf(command, {}, 'both')).toEqual(ONLY_THE_FIRST);
  });

  test.for([
    ['a file with a byte order mark and CRLF', { HOLDFAST_CA: 'windows.pem' }],
    ['the text of several certificates', { HOLDFAST_CA: `${other.cert}\n${authority.cert}` }],
    ['base64', { HOLDFAST_CA: `base64:${new X509Certificate(authority.cert).raw.toString('base64')}` }],
  ] as const)('takes %s', options, async ([, variables]) => {
    const padded = {
      HOLDFAST_URL: ` ${url} , ${url}/\r`,
      HOLDFAST_API_KEY: `${key}\n`,
      HOLDFAST_CLUSTER_ID: '',
    };
    expect(await linesOf(command, { ...padded, ...variables })).toEqual(['ok']);
  });

  // The JVM's own authorities are in a key store.
  test("still trusts the process's authorities", { skip: isMissing || name === 'Java' }, async () => {
    const variables = { HOLDFAST_CA: 'other.pem', SSL_CERT_FILE: 'ca.pem', NODE_EXTRA_CA_CERTS: 'ca.pem' };
    expect(await linesOf(command, variables)).toEqual(['ok']);
  });

  test('lets options win, also over invalid variables', options, async () => {
    expect(await linesOf(command, { HOLDFAST_API_KEY: 'é', HOLDFAST_CLUSTER_ID: 'x' }, 'options')).toEqual([
      'ok',
    ]);
  });

  test.for([
    [{ HOLDFAST_URL: undefined }, /^bad_request: HOLDFAST_URL is not set/],
    [{ HOLDFAST_URL: 'locks:7420' }, /^bad_request: HOLDFAST_URL is invalid: /],
    [{ HOLDFAST_API_KEY: 'hf_secreté' }, /^bad_request: HOLDFAST_API_KEY is invalid: (?!.*secret)/],
    [{ HOLDFAST_API_KEY: '' }, /^unauthenticated: /],
    [{ HOLDFAST_CLUSTER_ID: 'hf_secret' }, /^bad_request: HOLDFAST_CLUSTER_ID is invalid: (?!.*secret)/],
    [{ HOLDFAST_CA: 'missing.pem' }, /^bad_request: the file of HOLDFAST_CA can't be read: .*missing\.pem/],
    [{ HOLDFAST_CA: 'utf-16.pem' }, /^bad_request: HOLDFAST_CA has no certificate in ASCII/],
    [{ HOLDFAST_CA: 'base64:AAAA' }, /^bad_request: HOLDFAST_CA has a damaged certificate/],
  ] as const)('rejects %j', options, async ([variables, error]) => {
    expect(await linesOf(command, variables)).toEqual([expect.stringMatching(error)]);
  });
});

describe.for(['websocket', 'http'])('the authority of a TypeScript client with %s', (transport) => {
  test('applies behind a forward proxy', async () => {
    const before = tunnels;
    const variables = { NODE_USE_ENV_PROXY: '1', https_proxy: proxyUrl, no_proxy: '', NO_PROXY: '' };
    expect(await linesOf([process.execPath, SCRIPT, transport], variables, 'both')).toEqual(ONLY_THE_FIRST);
    expect(tunnels).toBeGreaterThan(before);
  });

  test.for(['node', 'bun', 'deno'] as const)('applies in %s, and to no other client', async (runtime) => {
    const path = runtime === 'node' ? process.execPath : (await provideTool(runtime)).path;
    const flags =
      runtime === 'deno'
        ? ['run', '--allow-env', '--allow-read', '--allow-sys', '--allow-net=127.0.0.1']
        : [];
    expect(await linesOf([path, ...flags, SCRIPT, transport], {}, 'both')).toEqual(ONLY_THE_FIRST);
  });
});
