/** How this process presents itself to clients and to the other processes of its cluster. */
import { randomUUID } from 'node:crypto';
import { hostname } from 'node:os';
import type { Settings } from '../../platform/config/settings.ts';
import { isWildcard } from '../../platform/config/urls/address.ts';
import { LIMITS } from '../../platform/limits.ts';
import { COMMIT, VERSION } from '../../platform/version.ts';
import type { ProcessIdentity } from '../../worker/channel/messages.ts';

/**
 * Creates the identity that the workers publish in their term records.
 * @param port the port that the process listens on
 */
export function newProcessIdentity(
  { role, host, advertise, tls, region, failureTimeoutMs, allowRollback }: Settings,
  port: number,
): ProcessIdentity {
  return {
    id: randomUUID(),
    ...(role === 'gateway' && { isGateway: true }),
    address: advertise ?? hostAndPort(role === 'gateway' ? shownHost(host) : reachableHost(host), port),
    tls: tls !== undefined,
    version: VERSION,
    ...(COMMIT !== undefined && { commit: COMMIT }),
    ...(region !== undefined && { region }),
    ...(failureTimeoutMs !== LIMITS.failureTimeoutMsDefault && { failureTimeoutMs }),
    ...(allowRollback && { allowsRollback: true }),
  };
}

export function listeningUrl({ host, tls }: Settings, port: number): string {
  return `${tls ? 'https' : 'http'}://${hostAndPort(host, port)}`;
}

/** Peers can't connect to a wildcard address, so the loopback address replaces it. */
function reachableHost(host: string): string {
  if (!isWildcard(host)) return host;
  return host.includes(':') ? '::1' : '127.0.0.1';
}

/** Nobody connects to the address of a gateway. It only tells operators which one it is. */
function shownHost(host: string): string {
  return isWildcard(host) ? hostname() : host;
}

function hostAndPort(host: string, port: number): string {
  return `${host.includes(':') ? `[${host}]` : host}:${port}`;
}
