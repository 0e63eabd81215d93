/**
 * The four clients and the commands read the variables in the same way: each plays every case of variables.json.
 *
 * Each client's program gets a mode, a URL, a key and a cluster's id, and prints `ok` or an error for a call of its
 * client from the environment. In the mode `options`, it also passes the key and the id. In `both`, it then tries the
 * constructor.
 */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { globSync, readFileSync } from 'node:fs';
import { writeFile } from 'node:fs/promises';
import http from 'node:http';
import { type AddressInfo, connect, type Server } from 'node:net';
import { join } from 'node:path';
import { type Duplex, pipeline } from 'node:stream';
import tls from 'node:tls';
import { beforeAll, describe, expect, onTestFinished, test } from 'vitest';
import { until } from '../../harness/patience.ts';
import { ROOT, startHoldfast } from '../../harness/servers/holdfast.ts';
import { buildJavaProgram, JAVA_DRIVER, QUICK_JAVA } from '../../harness/servers/programs/java.ts';
import { provideTool } from '../../harness/servers/programs/table.ts';
import { makeKey } from '../../src/platform/config/access/keys.ts';
import { useFolder } from '../folder.ts';
import { PEMS, SERVERS, SPELLINGS } from './company-certificates.ts';
import {
  DRIVERS,
  ENV,
  goMissing,
  javaMissing,
  PYTHON,
  PYTHON_CLIENT,
  pythonMissing,
  run,
} from './toolchains.ts';

/** The other three variables are right. Without an outcome, the call succeeds. */
interface Case {
  /** Null unsets the variable. `{name|spelling|…}` stands for a value of this run. */
  readonly value?: string | null;
  /** The variable names a file with this content. */
  readonly file?: string;
  readonly server?: keyof typeof SERVERS;
  /** The commands have a default address. */
  readonly except?: string;
  // The outcomes. Each string is a pattern for the message.
  /** The reader rejects the value, and names the variable. */
  readonly error?: string;
  readonly unauthenticated?: string;
  /** The call succeeds all the same. */
  readonly warning?: string;
  /** The reader reports this, and its call does not succeed. */
  readonly reports?: string;
  /** The reader hangs up before it sends a request. */
  readonly distrusts?: boolean;
}

const TABLE = JSON.parse(readFileSync(new URL('variables.json', import.meta.url), 'utf8')) as Record<
  string,
  (Case & { is: string })[]
>;
const CASES = Object.entries(TABLE).flatMap(([variable, cases]) =>
  cases.map((one) => [`${variable}: ${one.is}`, variable, one] as const),
);
const folder = useFolder();
const SCRIPT = join(DRIVERS, 'from-env.mjs');
const HOLDFAST = [process.execPath, join(ROOT, 'dist/cli/main.js')];
const { key, ...stored } = makeKey();
const FILES = {
  'ca.pem': PEMS.root,
  'issuing.pem': PEMS.issuing,
  'other.pem': PEMS.other,
  'keys.yaml': JSON.stringify({ keys: [{ ...stored, principal: 'shop', rights: ['admin', 'operate'] }] }),
};
let serverPort: number;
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
  [serverPort, clusterId] = [server.port, response.headers.get('holdfast-cluster')!];
  const secure = tls.createServer(SERVERS.usual, (socket) => forward(socket, server.port));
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

const rightVariablesWith = (variables: NodeJS.ProcessEnv): NodeJS.ProcessEnv => ({
  PYTHONPATH: join(PYTHON_CLIENT, 'src'),
  // The JVM decodes its environment by the locale.
  LC_ALL: 'C.UTF-8',
  HOLDFAST_URL: url,
  HOLDFAST_API_KEY: key,
  HOLDFAST_CA: 'ca.pem',
  HOLDFAST_CLUSTER_ID: clusterId,
  ...variables,
});

async function linesOf(
  command: readonly string[],
  variables: NodeJS.ProcessEnv,
  mode = 'one',
): Promise<string[]> {
  return (await run(folder, [...command, mode, url, key, clusterId], rightVariablesWith(variables)))
    .trim()
    .split('\n');
}

/** A proxy with TLS for one case. It also offers the service below the path `/a,b`. */
async function startFront(server: Case['server'] = 'usual') {
  const seen = { hasRequest: false, hasHungUp: false };
  const front = tls.createServer(SERVERS[server], (socket) => {
    const upstream = connect(serverPort, '127.0.0.1').on('error', () => socket.destroy());
    socket.on('error', () => {}).on('close', () => upstream.destroy());
    upstream.pipe(socket);
    socket.on('data', (chunk: Buffer) => {
      seen.hasRequest = true;
      upstream.write(chunk.toString('latin1').replace(/^(\w+ )\/a,b/, '$1'), 'latin1');
    });
  });
  front.on('connection', (socket: Duplex) => socket.on('close', () => (seen.hasHungUp = true)));
  onTestFinished(() => void front.close());
  return { seen, port: await listen(front) };
}

function expand(template: string, port: number): Buffer {
  const values: Record<string, unknown> = {
    ...PEMS,
    port,
    url: `https://127.0.0.1:${port}`,
    key,
    cluster: clusterId,
  };
  const parts = template.split(/\{(.*?)\}/).map((part, i) => {
    if (i % 2 === 0) return Buffer.from(part);
    const [name, ...spellings] = part.split('|');
    return spellings.reduce(
      (bytes, one) => Buffer.from(SPELLINGS[one](bytes)),
      Buffer.from(String(values[name])),
    );
  });
  return Buffer.concat(parts);
}

/** The commands report the outcome in their exit code, and the clients' programs print it. */
function start(command: readonly string[], variables: NodeJS.ProcessEnv) {
  const isCommand = command[1] === HOLDFAST[1];
  const words = [...command.slice(1), ...(isCommand ? [] : ['one', url, key, clusterId])];
  const child = spawn(command[0], words, { cwd: folder, env: { ...ENV, ...rightVariablesWith(variables) } });
  onTestFinished(() => void child.kill('SIGKILL'));
  const reader = { output: '', outcome: undefined as string | undefined };
  for (const stream of [child.stdout, child.stderr]) stream.on('data', (text) => (reader.output += text));
  const exits: Record<number, string> = { 0: 'ok', 77: 'unauthenticated', 78: 'bad_request' };
  child.on('close', (code) => {
    const printed = /^(ok$|[a-z_]+(?=: ))/m.exec(reader.output)?.[0];
    reader.outcome = (isCommand ? exits[code!] : printed) ?? `exit code ${code}`;
  });
  return reader;
}

async function play(command: readonly string[], variable: string, one: Case): Promise<void> {
  const { seen, port } = await startFront(one.server);
  if (one.file !== undefined) await writeFile(join(folder, `${port}.crt`), expand(one.file, port));
  const value = one.value === null ? undefined : String(expand(one.value ?? '{port}.crt', port));
  const reader = start(command, { HOLDFAST_URL: `https://127.0.0.1:${port}`, [variable]: value });
  const patiently = { timeout: 150_000 };
  if (one.distrusts) {
    await until(() => seen.hasHungUp || reader.outcome !== undefined, patiently);
    await until(() => seen.hasHungUp);
    return expect(seen.hasRequest).toBe(false);
  }
  if (one.reports) {
    const report = new RegExp(String(expand(one.reports, port)));
    await until(() => report.test(reader.output) || reader.outcome !== undefined, patiently);
    expect(reader.output).toMatch(report);
    return expect(reader.outcome).not.toBe('ok');
  }
  await until(() => reader.outcome !== undefined, patiently);
  const outcome = one.error !== undefined ? 'bad_request' : one.unauthenticated ? 'unauthenticated' : 'ok';
  expect(reader.outcome, reader.output).toBe(outcome);
  expect(reader.output).not.toContain('secret');
  const pattern = one.error ?? one.unauthenticated ?? one.warning;
  if (pattern === undefined) return;
  expect(reader.output).toContain(variable);
  expect(reader.output).toMatch(new RegExp(pattern));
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

  test.for(CASES)('%s', options, ([, variable, one]) => play(command, variable, one));

  test('trusts the authority, which a client from the constructor then does not', options, async () => {
    expect(await linesOf(command, {}, 'both')).toEqual(ONLY_THE_FIRST);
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

  test("does not blame the variable for an option's key", options, async () => {
    const words = [...command, 'options', url, 'hf_wrong', clusterId];
    expect(await run(folder, words, rightVariablesWith({}))).toMatch(/^unauthenticated: (?!.*HOLDFAST)/);
  });
});

describe('the commands', () => {
  test.for(CASES.filter(([, , { except }]) => except !== 'commands'))('%s', ([, variable, one]) =>
    play([...HOLDFAST, 'get', 'a'], variable, one),
  );

  // They reach the service in different ways.
  test.for([
    'run a -- true',
    'ls',
    'top',
    'wait',
    'shards status',
    'load --rate 10 --seconds 1 --warmup 0 --processes 2',
    'load --rate 10 --seconds 1 --warmup 0 --protocol http --sockets 2',
  ])('%s trusts an issuing CA, and names the variable of a rejected key', async (words) => {
    const command = [...HOLDFAST, ...words.split(' ')];
    await play(command, 'HOLDFAST_CA', { value: '{issuing}' });
    await play(command, 'HOLDFAST_API_KEY', { value: 'hf_wrong', unauthenticated: 'was rejected' });
  });
});

test.skipIf(pythonMissing)("Python's ca_file may be an issuing CA too", async () => {
  const program = `import holdfast; holdfast.Holdfast.from_env(ca_file="issuing.pem", timeout=120).get("a")`;
  expect(await run(folder, [PYTHON, '-c', `${program}; print("ok")`], rightVariablesWith({}))).toBe('ok\n');
});

test('no example or recipe makes a client that ignores the variables', () => {
  const files = globSync(
    [
      'README.md',
      'tools/client-package/README.md',
      'docs/guides/*.md',
      'examples/**/*.*',
      'clients/go/example_test.go',
    ],
    { cwd: ROOT },
  );
  // A comment may name the constructor as an alternative, and a test must not obey the shell.
  const constructs =
    /^(?!.*(from_?env|service\.url)).*(new Holdfast|(?<![`\w])Holdfast(?=\(["\w])|holdfast\.New|Holdfast\.(connect|builder))\(/gim;
  expect(files.flatMap((file) => readFileSync(join(ROOT, file), 'utf8').match(constructs) ?? [])).toEqual([]);
});

test('an example runs with all four variables', async () => {
  const example = [process.execPath, join(ROOT, 'examples/semaphore.js')];
  expect(await run(folder, example, rightVariablesWith({}))).toContain('All jobs are done.');
});

test('a TypeScript client over HTTP names the variable of a rejected key', () =>
  play([process.execPath, SCRIPT, 'http'], 'HOLDFAST_API_KEY', { value: '', unauthenticated: 'is not set' }));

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
    const command = [path, ...flags, SCRIPT, transport];
    // Bun has no setting that ends a chain below its root.
    const HOLDFAST_CA = runtime === 'bun' ? PEMS.root : PEMS.issuing;
    expect(await linesOf(command, { HOLDFAST_CA }, 'both')).toEqual(ONLY_THE_FIRST);
    await play(command, 'HOLDFAST_CA', { value: '{issuing}', server: 'sibling', distrusts: true });
  });
});
