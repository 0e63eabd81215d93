/**
 * Takes a connection through the proxy of `HTTPS_PROXY` or `HTTP_PROXY` whenever Node's `fetch` would use it.
 * Node's agents can't do this: they read `NO_PROXY` differently from `fetch`, and open no tunnel for `ws:`.
 */
import { once } from 'node:events';
import http from 'node:http';
import https from 'node:https';
import { isIP, type Socket } from 'node:net';
import tls from 'node:tls';
import type { TlsOptions } from '../trust.ts';

/** Returns undefined for a direct connection. */
export function proxyFor(target: URL): URL | undefined {
  const variables = proxyVariables(target);
  const read = (name: string): string => variables?.[name] ?? variables?.[name.toUpperCase()] ?? '';
  const proxy = (isSecure(target) && read('https_proxy')) || read('http_proxy');
  if (!/^https?:/i.test(proxy)) return undefined;
  // The agent may have a copy of the variables, but `fetch` also sees a list that the program sets later.
  const list = read('no_proxy') || (process.env['no_proxy'] ?? process.env['NO_PROXY'] ?? '');
  return isExempt(target, list) ? undefined : new URL(proxy);
}

/** Returns the options that hand a request for an `http:` URL to the proxy as it is, without a tunnel. */
export function plainRequestThrough(proxy: URL, target: URL, headers: object): https.RequestOptions {
  return {
    path: target.origin + target.pathname + target.search,
    headers: { ...headers, host: target.host, ...loginFor(proxy) },
    // Otherwise Node would expect the target's name in the certificate of the proxy.
    servername: identityOf(proxy).servername,
  };
}

/** Resolves with a connection to `target`, which has TLS if its scheme asks for it. */
export async function openTunnel(
  proxy: URL,
  target: URL,
  signal?: AbortSignal,
  options?: TlsOptions,
): Promise<Socket> {
  const authority = `${target.hostname}:${portOf(target)}`;
  const module = isSecure(proxy) ? https : http;
  const request = module.request(proxy.origin, {
    method: 'CONNECT',
    path: authority,
    headers: { host: authority, ...loginFor(proxy) },
    // The global agent would send this request through the proxy too.
    agent: new module.Agent({ proxyEnv: {} }),
    servername: identityOf(proxy).servername,
    signal,
  });
  const [{ statusCode }, socket] = (await once(request.end(), 'connect')) as [http.IncomingMessage, Socket];
  try {
    if (statusCode !== 200) throw new Error(`the proxy ${proxy.origin} responded with status ${statusCode}`);
    if (!isSecure(target)) return socket;
    // A request that got the socket any sooner could report a failed handshake as a hang-up.
    const secure = tls
      .connect({ socket, ...identityOf(target), ...options })
      .on('error', () => socket.destroy());
    await once(secure, 'secureConnect', { signal });
    return secure;
  } catch (error) {
    socket.destroy();
    throw error;
  }
}

function loginFor({ username, password }: URL): http.OutgoingHttpHeaders {
  const login = Buffer.from(decodeURIComponent(`${username}:${password}`)).toString('base64');
  return username ? { 'proxy-authorization': `Basic ${login}` } : {};
}

/** Node gives them to its global agent when proxies are turned on. */
function proxyVariables(target: URL): NodeJS.ProcessEnv | undefined {
  // A command that needs no TLS starts sooner if it doesn't touch `https`.
  const isPlain = !isSecure(target) && !process.env['http_proxy'] && !process.env['HTTP_PROXY'];
  const agents = (isPlain ? [http.globalAgent] : [https.globalAgent, http.globalAgent]) as {
    options?: { proxyEnv?: NodeJS.ProcessEnv };
  }[];
  return agents.map((agent) => agent?.options?.proxyEnv).find(Boolean);
}

/** Node doesn't export the matcher of its `fetch`. A test compares this one with it. */
function isExempt(target: URL, list: string): boolean {
  const plain = (name: string): string => name.replaceAll(/[[\]]|\.$/g, '');
  const host = plain(target.hostname);
  const covers = (pattern: string): boolean => {
    const suffix = pattern.replace(/^(\*?\.)?/, '.');
    if (pattern.startsWith('*')) return pattern === '*' || host.endsWith(suffix);
    return `.${host}`.endsWith(suffix);
  };
  // An entry for another port keeps its port, and so covers no host.
  const ownPort = new RegExp(`(?<=^[^:]+|]):${portOf(target)}$`);
  const entries = list.toLowerCase().match(/[^,\s]+/g) ?? [];
  return list === '*' || entries.some((entry) => covers(plain(entry.replace(ownPort, ''))));
}

/** What the peer's certificate must name. TLS allows no IP address as a server name. */
function identityOf({ hostname }: URL): { host: string; servername: string } {
  const host = hostname.replaceAll(/[[\]]/g, '');
  return { host, servername: isIP(host) ? '' : host };
}

function isSecure({ protocol }: URL): boolean {
  return protocol === 'https:' || protocol === 'wss:';
}

function portOf(url: URL): string {
  return url.port || (isSecure(url) ? '443' : '80');
}
