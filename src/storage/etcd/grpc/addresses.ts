/**
 * Resolves the endpoints of a shard. One host name may stand for several members (a headless
 * service in Kubernetes, for example), so each of its addresses counts as an endpoint. Names are
 * resolved again for every connection, because members move.
 *
 * All connections of a store share one instance, and so avoid an address at which one of them failed.
 */
import dns from 'node:dns';
import { isIP } from 'node:net';
import type { Endpoint } from '../../../platform/config/urls/address.ts';
import type { AddressFailure } from '../../store.ts';
import { addressesOf, neverSent } from './failure.ts';
import { within } from '../../../platform/clock.ts';

/** Addresses used per etcd host name: enough for seven members with both IPv4 and IPv6. */
const ADDRESSES_PER_NAME_MAX = 16;

/** One address of an endpoint. TLS and HTTP still use the host name. */
export interface Address extends Endpoint {
  readonly ip: string;
  /** For messages: the URL, with the IP address if the host name has several. */
  readonly label: string;
}

export class Addresses {
  private readonly endpoints: readonly Endpoint[];
  /** The result of the last lookup for each URL. The address that failed last is at the end. */
  private readonly known = new Map<string, readonly string[]>();
  /** A lookup can't be cancelled and occupies a thread of libuv's pool, so callers share it. */
  private readonly lookups = new Map<string, Promise<void>>();

  constructor(endpoints: readonly Endpoint[]) {
    this.endpoints = endpoints;
  }

  /** Whether there is another address to try after a failure. */
  get areSeveral(): boolean {
    return this.endpoints.length > 1 || (this.known.get(this.endpoints[0].url)?.length ?? 0) > 1;
  }

  /**
   * Returns the addresses in the order in which to try them. While DNS is slow or unavailable,
   * these are the last known ones. Fails with a `rejected` ShardError.
   */
  async of(endpoint: Endpoint, timeoutMs: number): Promise<readonly Address[]> {
    const { url, host } = endpoint;
    if (isIP(host) !== 0) return [{ ...endpoint, ip: host, label: url }];
    try {
      await within(timeoutMs, this.lookUp(endpoint), () => {
        throw new Error(`no response from DNS for ${host}`);
      });
    } catch (cause) {
      if (!this.known.has(url))
        throw neverSent((cause as Error).message, { address: url, reason: 'name_not_found', cause });
    }
    const ips = this.known.get(url)!;
    return ips.map((ip) => ({ ...endpoint, ip, label: ips.length > 1 ? `${url} (${ip})` : url }));
  }

  /** Yields the addresses of these endpoints in turn. Adds names that can't be resolved to `failures`. */
  async *ofAll(
    endpoints: readonly Endpoint[],
    timeoutMs: number,
    failures: AddressFailure[] = [],
  ): AsyncGenerator<Address> {
    for (const endpoint of endpoints) {
      try {
        yield* await this.of(endpoint, timeoutMs);
      } catch (error) {
        failures.push(...addressesOf(error));
      }
    }
  }

  /** The other addresses of the host name are tried first from now on. */
  failed({ url, ip }: Address): void {
    const ips = this.known.get(url);
    if (ips?.includes(ip)) this.known.set(url, [...ips.filter((other) => other !== ip), ip]);
  }

  private lookUp(endpoint: Endpoint): Promise<void> {
    let lookup = this.lookups.get(endpoint.url);
    if (lookup === undefined) {
      lookup = this.refresh(endpoint).finally(() => this.lookups.delete(endpoint.url));
      this.lookups.set(endpoint.url, lookup);
    }
    return lookup;
  }

  private async refresh({ url, host }: Endpoint): Promise<void> {
    try {
      const found = await lookUpAll(host);
      const kept = (this.known.get(url) ?? []).filter((ip) => found.includes(ip));
      const added = found.filter((ip) => !kept.includes(ip));
      this.known.set(url, [...added, ...kept]);
    } catch (error) {
      // The addresses of a name that no longer exists may belong to somebody else by now.
      if ((error as NodeJS.ErrnoException).code === 'ENOTFOUND') this.known.delete(url);
      throw error;
    }
  }
}

/** Resolves a name as `net.connect` does. */
function lookUpAll(host: string): Promise<string[]> {
  return new Promise((resolve, reject) => {
    dns.lookup(host, { all: true, hints: dns.ADDRCONFIG }, (error, found) => {
      if (error) reject(error);
      else resolve([...new Set(found.map(({ address }) => address))].slice(0, ADDRESSES_PER_NAME_MAX));
    });
  });
}
