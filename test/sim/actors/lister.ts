/** Lists all locks again and again, in small pages that it requests from random processes. */
import type { Exchange } from '../../../src/api/transports/http/exchange.ts';
import { submitListing } from '../../../src/api/transports/http/handlers/listing.ts';
import type { HttpContext } from '../../../src/api/transports/http/handlers/ops.ts';
import type { ListingRecord } from '../checks/history.ts';
import type { Cluster } from '../cluster.ts';
import type { Client } from './client.ts';

const EVERY_MS = 500;

export function list(cluster: Cluster, client: Client): void {
  client.after(client.random.delay(EVERY_MS), () => {
    if (client.stopped) return;
    const listing: ListingRecord = { sentAt: client.now, endedAt: Infinity, locks: [] };
    client.history.listings.push(listing);
    requestPage(cluster, client, listing, '');
    list(cluster, client);
  });
}

/** After a rejection, the listing stays incomplete. */
function requestPage(cluster: Cluster, client: Client, listing: ListingRecord, cursor: string): void {
  const { callers } = cluster;
  const identity = callers.identityOf(client.name);
  const exchange: Partial<Exchange> = {
    query: `limit=${client.random.pick([1, 5, 100])}${cursor}`,
    identity,
    problems: [],
    guard: (work) => work(),
    fault: () => undefined,
    json: (_, body) => {
      const { locks, nextCursor } = JSON.parse(String(body)) as Pick<ListingRecord, 'locks'> & {
        nextCursor?: string;
      };
      for (const lock of locks)
        listing.locks.push({ ...lock, name: callers.nameOf(identity.namespace, lock.name) });
      if (nextCursor === undefined) listing.endedAt = client.now;
      else requestPage(cluster, client, listing, `&cursor=${nextCursor}`);
    },
  };
  cluster.inFront(client.random, ({ front }) => {
    const { routing, connections, settings } = front.core;
    const { clock, requestTimeoutMs } = settings;
    submitListing(
      { routing, connections, clock, requestTimeoutMs } as HttpContext,
      exchange as Exchange,
      'locks',
    );
  });
}
