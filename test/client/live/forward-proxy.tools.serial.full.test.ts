/** The WebSocket and the commands use a forward proxy exactly when Node's own `fetch` does. */
import { once } from 'node:events';
import { writeFileSync } from 'node:fs';
import { createServer } from 'node:http';
import { type AddressInfo, connect, type Server } from 'node:net';
import { join } from 'node:path';
import { type Duplex, pipeline } from 'node:stream';
import tls from 'node:tls';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { createAuthority } from '../../../src/cli/dev/local-authority.ts';
import { useFolder } from '../../folder.ts';
import { ROOT } from '../../../harness/servers/holdfast.ts';
import { runIn } from '../packed/project.ts';
import { useServer } from './server.ts';

const live = useServer();
const folder = useFolder();
const authorityFile = join(folder, 'ca.pem');
const authority = await createAuthority(Date.now());
const certificate = await authority.issue();
const LOGIN = `Basic ${Buffer.from('user:p@ss').toString('base64')}`;

const portOf = (server: Server): number => (server.address() as AddressInfo).port;
const passOn = (socket: Duplex, port: number): unknown =>
  pipeline(socket, connect(port, '127.0.0.1'), socket, () => {});

let proxied = 0;
const proxy = createServer((_request, response) => response.end(String(++proxied)));
proxy.on('connect', ({ url, headers }, socket) => {
  const login = headers['proxy-authorization'];
  socket.on('error', () => {});
  if (login === undefined) return void socket.resume();
  if (login !== LOGIN) return void socket.end('HTTP/1.1 407 Who\r\n\r\n');
  proxied++;
  socket.write('HTTP/1.1 200 OK\r\n\r\n');
  passOn(socket, Number(url!.split(':')[1]));
});
const secureProxy = tls.createServer(certificate, (socket) => passOn(socket, portOf(proxy)));
const secureService = tls.createServer(certificate, (socket) => passOn(socket, live.server.port));
const servers = [proxy, secureProxy, secureService];

beforeAll(() => writeFileSync(authorityFile, authority.cert));
beforeAll(() => Promise.all(servers.map((server) => once(server.listen(0, '127.0.0.1'), 'listening'))));
afterAll(() => servers.forEach((server) => server.close()));

const script = (code: string): string[] => ['--input-type=module', '--eval', code];
const FETCH = script("await (await fetch(process.env.HOLDFAST_URL + '/readyz')).text()");
const CLIENT = script(`import { Holdfast } from 'holdfast/client';
  const holdfast = new Holdfast({ url: process.env.HOLDFAST_URL, timeoutMs: 5_000 });
  console.log(await holdfast.using('a', {}, () => 'granted').catch((error) => error.cause?.message ?? error.code));`);
/** Prints the cases in which the client and `fetch` disagree. No name is resolved, so nothing connects. */
const DISAGREEMENTS = script(`import net from 'node:net';
  import { proxyFor } from './dist/client/transport/node/forward-proxy.js';
  const { connect } = net;
  net.connect = ({ host }) => connect({ host: 'unused', port: 1, lookup: (_, __, done) => setImmediate(done, new Error(host)) });
  const entries = ['*', 'a.test', '.a.test', '*.a.test', '*a.test', 'A.test.', 'b.a.test', '::1', '[::1]', '127.0.0.1'];
  const seen = new Set();
  for (const list of entries.flatMap((one) => [one, one + ':80', one + ':81', 'other, ' + one]))
    for (const host of ['a.test', 'a.test.', 'b.a.test', 'b.a.test.:81', 'ba.test', '[::1]', '127.0.0.1:81']) {
      process.env.NO_PROXY = list;
      const url = new URL('http://' + host);
      const isProxied = await fetch(url).catch(({ cause }) => cause.message === 'proxy.test');
      seen.add(isProxied);
      if (isProxied !== (proxyFor(url) !== undefined)) console.log(list, host, isProxied);
    }
  console.log(seen.size, 'outcomes');`);
const COMMAND = ['dist/cli/main.js', 'run', 'a', '--', 'echo', 'granted'];

function variablesOf(scheme: string, line: string): NodeJS.ProcessEnv {
  const port = scheme === 'https' ? portOf(secureService) : live.server.port;
  const inherited = Object.keys(process.env).filter((name) => /proxy$/i.test(name));
  const given = line
    .replace('PLAIN', 'http://user:p%40ss@ADDRESS')
    .replace('ADDRESS', `127.0.0.1:${portOf(proxy)}`)
    .replace('SECURE', `https://user:p%40ss@localhost:${portOf(secureProxy)}`)
    .replace('PORT', String(port));
  return {
    ...Object.fromEntries(inherited.map((name) => [name, undefined])),
    HOLDFAST_URL: `${scheme}://localhost:${port}`,
    NODE_EXTRA_CA_CERTS: authorityFile,
    NODE_NO_WARNINGS: '1',
    NODE_USE_ENV_PROXY: '1',
    ...Object.fromEntries(given.split(' ').map((pair) => pair.split('='))),
  };
}

describe('the choice of a proxy', () => {
  test('NO_PROXY exempts the same hosts as for fetch', async () => {
    const variables = variablesOf('http', 'HTTP_PROXY=http://proxy.test');
    expect(await runIn(ROOT, [process.execPath, ...DISAGREEMENTS], variables)).toBe('2 outcomes');
  });

  test.for<[string, string, boolean]>([
    ['https', 'HTTPS_PROXY=PLAIN', true],
    ['https', 'https_proxy=SECURE NO_PROXY=host,localhost:1', true],
    ['https', 'HTTP_PROXY=PLAIN', true],
    ['http', 'HTTP_PROXY=PLAIN', true],
    ['http', 'HTTPS_PROXY=PLAIN', false],
    ['https', 'HTTPS_PROXY=PLAIN NO_PROXY=other,LOCALHOST:PORT', false],
    ['https', 'HTTPS_PROXY=PLAIN no_proxy=*', false],
    ['https', 'HTTPS_PROXY=PLAIN NODE_USE_ENV_PROXY=', false],
  ])('%s with %s uses the proxy: %s', async ([scheme, line, usesProxy]) => {
    for (const args of [FETCH, CLIENT, COMMAND]) {
      proxied = 0;
      const output = await runIn(ROOT, [process.execPath, ...args], variablesOf(scheme, line));
      expect([output, proxied > 0], args.join(' ')).toEqual([args === FETCH ? '' : 'granted', usesProxy]);
    }
  });
});

test.for(['PLAIN', 'SECURE'])('a request for http:// needs no tunnel through a %s proxy', async (kind) => {
  const post = script(`import { sendHttp } from './dist/client/transport/any-socket.js';
    console.log((await sendHttp(process.env.HOLDFAST_URL, { method: 'POST' })).text);`);
  proxied = 0;
  // Only a plain request gets this count as its response.
  expect(await runIn(ROOT, [process.execPath, ...post], variablesOf('http', `HTTP_PROXY=${kind}`))).toBe('1');
});

test.concurrent.for<[string, string, RegExp]>([
  [
    'a wrong password',
    'HTTPS_PROXY=http://user:wrong@ADDRESS',
    /^the proxy http:..127[\d.:]+ responded with status 407$/,
  ],
  ['a silent proxy', 'HTTPS_PROXY=http://ADDRESS', /^unavailable$/],
  ['an unknown certificate', 'HTTPS_PROXY=PLAIN NODE_EXTRA_CA_CERTS=', /certificate/],
])('%s fails the call, and the program exits', async ([, line, cause]) => {
  expect(await runIn(ROOT, [process.execPath, ...CLIENT], variablesOf('https', line))).toMatch(cause);
});
