/** The servers that get the load: their addresses, the API key and the cluster's id. */
import { once } from 'node:events';
import http from 'node:http';
import https from 'node:https';
import { text as textOf } from 'node:stream/consumers';
import { causeText, serversOf, type Service, type ServiceFlags } from '../../src/cli/client/service.ts';
import { explainHangUp } from '../../src/client/transport/node/hang-up.ts';
import { type TlsOptions, tlsOptionsOf } from '../../src/client/transport/trust.ts';
import { trustOf } from '../../src/cli/client/trust.ts';
import { printable } from '../../src/cli/client/text.ts';

const QUERY_MS = 10_000;
const DETAIL_CHARACTERS_MAX = 300;

export type Server = Service;

/** Reads the flags as the other commands do, except that an address may have the API key as its password. */
export function readServers({ url, ...flags }: Omit<ServiceFlags, 'json'> & { url: string }): Server[] {
  // The driver's other processes inherit it.
  if (flags.ca !== undefined) process.env['HOLDFAST_CA'] = flags.ca;
  return url.split(/,(?=\s*\w+:\/\/)/).flatMap((address) => {
    const parsed = URL.canParse(address) ? new URL(address) : undefined;
    if (!parsed?.password) return serversOf({ ...flags, url: address });
    const apiKey = decodeURIComponent(parsed.password);
    return serversOf({ ...flags, url: parsed.origin + parsed.pathname, apiKey });
  });
}

/** `readServers` has put `--ca` into the variable, and has reported what is wrong with it. */
export function tlsOptions(): TlsOptions {
  return tlsOptionsOf(trustOf());
}

export function addressesText(servers: readonly Server[]): string {
  return servers.map(({ url }) => url).join(', ');
}

export function headersOf({ apiKey, clusterId }: Server): Record<string, string> {
  return {
    ...(apiKey !== undefined && { authorization: `Bearer ${apiKey}` }),
    ...(clusterId !== undefined && { 'holdfast-cluster': clusterId }),
  };
}

export interface QueryResponse {
  readonly status: number;
  readonly headers: http.IncomingHttpHeaders;
  readonly text: string;
}

/** Sends a GET on a new connection, so that a TCP balancer chooses a process again. */
export async function query(server: Server, path: string): Promise<QueryResponse> {
  try {
    const isSecure = server.url.startsWith('https:');
    // The global agent goes through the environment's proxy, if Node is told to.
    const request = (isSecure ? https : http).get(server.url + path, {
      headers: { ...headersOf(server), connection: 'close' },
      signal: AbortSignal.timeout(QUERY_MS),
      ...(isSecure && tlsOptions()),
    });
    const [response] = (await once(request, 'response')) as [http.IncomingMessage];
    return { status: response.statusCode!, headers: response.headers, text: await textOf(response) };
  } catch (error) {
    const cause = ((error as Error).cause ?? error) as Error;
    explainHangUp(cause, new URL(server.url));
    throw new Error(`no response from ${server.url}: ${causeText(cause)}`, { cause: error });
  }
}

/** Returns no fields if the text is not a JSON object, as with the error pages of proxies. */
export function fieldsOf<T extends object>(text: string): Partial<T> {
  try {
    return (text === '' ? {} : (JSON.parse(text) ?? {})) as Partial<T>;
  } catch {
    return {};
  }
}

/** "429 quota_exceeded: …" */
export function rejectionText(status: number, body: string): string {
  const { code, detail } = fieldsOf<{ code: string; detail: string }>(body);
  if (code === undefined) return `status ${status}`;
  return printable(`${status} ${code}${detail ? `: ${detail}` : ''}`.slice(0, DETAIL_CHARACTERS_MAX));
}
