/**
 * Sends HTTP requests in Node, so that they get past a dead connection or a silent address. `fetch` can do neither:
 * it can't choose among a host name's addresses, and it picks HTTP/2 if a balancer offers that. An abort then resets
 * only a stream, and each retry enters the same dead connection. With HTTP/1.1, an abort ends the connection.
 */
import dns from 'node:dns';
import { setMaxListeners } from 'node:events';
import http from 'node:http';
import https from 'node:https';
import type { LookupFunction } from 'node:net';
import { text } from 'node:stream/consumers';
import { setTimeout as sleep } from 'node:timers/promises';
import { promisify } from 'node:util';
import { NEXT_ADDRESS_MS } from '../../limits.ts';
import { openTunnel, plainRequestThrough, proxyFor } from './forward-proxy.ts';
import { explainHangUp } from './hang-up.ts';
import { type TlsOptions, tlsOptionsOf } from '../trust.ts';
import { type HttpResponse, reportOf, type Trust } from '../web-socket.ts';

/** When an unused connection is closed. Many servers close theirs after 5 s, which could cross a request. */
const IDLE_CONNECTION_MS = 4_000;

/** The same as Node's `fetch`. Some firewalls reject a request that has none. */
const USER_AGENT = 'node';

/** Node passes a request's options on to its agent, except for `signal`. */
interface RequestOptions extends http.RequestOptions {
  readonly tunnelSignal?: AbortSignal | undefined;
}

/** The pools of connections, by origin and proxy. A connection that one trust has verified serves no other. */
const pools = new WeakMap<Trust, Map<string, http.Agent>>();
const NO_TRUST: Trust = [];

/** Only a GET is sent twice. The retries of other requests profit from what a ping has found. */
export async function sendInNode(url: string, request: RequestInit, trust?: Trust): Promise<HttpResponse> {
  const agents = pools.get(trust ?? NO_TRUST) ?? new Map<string, http.Agent>();
  pools.set(trust ?? NO_TRUST, agents);
  const tls = tlsOptionsOf(trust);
  const target = new URL(url);
  const proxy = proxyFor(target);
  const route = `${target.origin} ${proxy}`;
  const agent = agents.get(route) ?? (proxy ? agentThrough(proxy, target, tls) : agentFor(target, tls));
  agents.set(route, agent);
  if ((request.method ?? 'GET') !== 'GET') return sendThrough(agent, target, request, proxy);
  const aborter = new AbortController();
  const { signal } = aborter;
  const abort = (): void => aborter.abort();
  request.signal?.throwIfAborted();
  request.signal?.addEventListener('abort', abort);
  const first = sendThrough(agent, target, { ...request, signal }, proxy);
  const second = sleep(NEXT_ADDRESS_MS, undefined, { signal }).then(async () => {
    // Whatever has dropped this connection has probably dropped the idle ones too.
    for (const socket of Object.values(agent.freeSockets).flat()) socket?.destroy();
    const other = !proxy && (await agentPastSilence(target, tls, signal));
    if (!other) return first;
    agents.set(route, other);
    return sendThrough(other, target, { ...request, signal });
  });
  // If no other address works, the first request decides, and reports its own error.
  return Promise.race([first, second.catch(() => first)]).finally(() => {
    request.signal?.removeEventListener('abort', abort);
    abort();
  });
}

function agentFor(url: URL, options?: https.AgentOptions): http.Agent {
  return new (moduleOf(url).Agent)({ keepAlive: true, timeout: IDLE_CONNECTION_MS, ...options });
}

/** Only TLS needs a tunnel. A network that blocks WebSockets often refuses tunnels to any port but 443. */
function agentThrough(proxy: URL, target: URL, tls: TlsOptions): http.Agent {
  if (target.protocol === 'http:') return agentFor(proxy);
  const agent = agentFor(target);
  agent.createConnection = ({ tunnelSignal }: RequestOptions, connected) =>
    void openTunnel(proxy, target, tunnelSignal, tls).then(
      (socket) => connected!(null, socket),
      connected as (error: Error) => void,
    );
  return agent;
}

/** Returns undefined if no address is silent, so that a request which is merely slow is not duplicated. */
async function agentPastSilence(
  url: URL,
  tls: TlsOptions,
  signal: AbortSignal,
): Promise<http.Agent | undefined> {
  const addresses = await promisify(dns.lookup)(url.hostname, { all: true });
  if (addresses.length < 2) return undefined;
  setMaxListeners(Infinity, signal);
  const probes = addresses.map(async ({ address }) => {
    const agent = agentFor(url, { ...tls, lookup: lookupPreferring(address) });
    await sendThrough(agent, new URL('/healthz', url), { signal });
    return agent;
  });
  const working = await Promise.any(probes);
  return Promise.race([
    Promise.allSettled(probes).then(() => undefined),
    sleep(NEXT_ADDRESS_MS, working, { signal }),
  ]);
}

/** Resolves the name for each connection, because the preferred address may be withdrawn. */
function lookupPreferring(preferred: string): LookupFunction {
  return (host, options, found) =>
    dns.lookup(host, { ...options, all: true }, (error, addresses) => {
      if (error) return found(error, []);
      addresses.sort((a, b) => Number(b.address === preferred) - Number(a.address === preferred));
      found(null, options.all ? addresses : addresses[0].address, addresses[0].family);
    });
}

async function sendThrough(
  agent: http.Agent,
  url: URL,
  { body, ...request }: RequestInit,
  proxy?: URL,
): Promise<HttpResponse> {
  const given = request as http.RequestOptions;
  const headers = { 'user-agent': USER_AGENT, ...(given.headers as http.OutgoingHttpHeaders) };
  const options: RequestOptions = { ...given, headers, agent, tunnelSignal: given.signal };
  const sending =
    proxy && url.protocol === 'http:'
      ? moduleOf(proxy).request(proxy.origin, { ...options, ...plainRequestThrough(proxy, url, headers) })
      : moduleOf(url).request(url, options);
  const response = await new Promise<http.IncomingMessage>((resolve, reject) => {
    const failed = (error: Error): void => {
      if (!proxy && !sending.reusedSocket) explainHangUp(error, url);
      reject(error);
    };
    sending.on('response', resolve).on('error', failed).end(body);
  });
  const report = reportOf((name) => response.headers[name] as string | undefined);
  const { location } = response.headers;
  return { status: response.statusCode!, text: await text(response), location, ...report };
}

function moduleOf({ protocol }: URL): typeof http | typeof https {
  return protocol === 'https:' ? https : http;
}
