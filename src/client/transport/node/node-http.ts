/**
 * Gets HTTP requests past an address that accepts connections but never responds. `fetch` can't choose among a
 * host name's addresses, but only it honours a program's proxy settings. So `node:http` replaces it only for an
 * origin that was found to have both a silent and a working address.
 */
import dns from 'node:dns';
import { setMaxListeners } from 'node:events';
import http from 'node:http';
import https from 'node:https';
import type { LookupFunction } from 'node:net';
import { text } from 'node:stream/consumers';
import { setTimeout as sleep } from 'node:timers/promises';
import { promisify } from 'node:util';
import { IDLE_SOCKET_MS, NEXT_ADDRESS_MS } from '../../limits.ts';
import { proxyFor } from './forward-proxy.ts';
import { type HttpResponse, sendHttp as sendWithFetch, reportOf } from '../web-socket.ts';

/** By origin. Each agent prefers the address that worked. */
const agents = new Map<string, http.Agent>();

/** Only a GET is sent twice. The retries of other requests follow the address that a ping has found. */
export async function sendInNode(url: string, request: RequestInit): Promise<HttpResponse> {
  const target = new URL(url);
  const send = (options: RequestInit): Promise<HttpResponse> => {
    const agent = agents.get(target.origin);
    return agent ? sendThrough(agent, target, options) : sendWithFetch(url, options);
  };
  if ((request.method ?? 'GET') !== 'GET' || proxyFor(target)) return send(request);
  const aborter = new AbortController();
  const { signal } = aborter;
  const abort = (): void => aborter.abort();
  request.signal?.throwIfAborted();
  request.signal?.addEventListener('abort', abort);
  const first = send({ ...request, signal });
  const second = agentPastSilence(target, signal).then((agent) => {
    if (!agent) return first;
    agents.set(target.origin, agent);
    return send({ ...request, signal });
  });
  // If no other address works, the first request decides, and reports its own error.
  return Promise.race([first, second.catch(() => first)]).finally(() => {
    request.signal?.removeEventListener('abort', abort);
    abort();
  });
}

/** Returns undefined if no address is silent, so that a request which is merely slow is not duplicated. */
async function agentPastSilence(url: URL, signal: AbortSignal): Promise<http.Agent | undefined> {
  await sleep(NEXT_ADDRESS_MS, undefined, { signal });
  const addresses = await promisify(dns.lookup)(url.hostname, { all: true });
  if (addresses.length < 2) return undefined;
  setMaxListeners(Infinity, signal);
  const probes = addresses.map(async ({ address }) => {
    const lookup = lookupPreferring(address);
    const agent = new (moduleOf(url).Agent)({ lookup, keepAlive: true, timeout: IDLE_SOCKET_MS });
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
  { body, ...options }: RequestInit,
): Promise<HttpResponse> {
  const response = await new Promise<http.IncomingMessage>((resolve, reject) => {
    moduleOf(url)
      .request(url, { ...(options as http.RequestOptions), agent }, resolve)
      .on('error', reject)
      .end(body);
  });
  const report = reportOf((name) => response.headers[name] as string | undefined);
  return { status: response.statusCode!, text: await text(response), ...report };
}

function moduleOf({ protocol }: URL): typeof http | typeof https {
  return protocol === 'https:' ? https : http;
}
