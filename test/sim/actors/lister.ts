/** Lists all locks again and again, in small pages that it requests from random processes. */
import { listPage, listRequestOf } from '../../../src/api/multi-step/listing/listing.ts';
import type { ListingRecord } from '../checks/history.ts';
import type { Cluster } from '../cluster.ts';
import type { Client } from './client.ts';

const EVERY_MS = 500;

export function list(cluster: Cluster, client: Client): void {
  client.after(client.random.delay(EVERY_MS), () => {
    if (client.stopped) return;
    const listing: ListingRecord = { sentAt: client.now, endedAt: Infinity, locks: [] };
    client.history.listings.push(listing);
    requestPage(cluster, client, listing);
    list(cluster, client);
  });
}

/** After a rejection, the listing stays incomplete. */
function requestPage(cluster: Cluster, client: Client, listing: ListingRecord, cursor?: string): void {
  const { callers } = cluster;
  const identity = callers.identityOf(client.name);
  const limit = client.random.pick([1, 5, 100]);
  cluster.inFront(client.random, ({ front }) => {
    const { routing, connections, coordinators, settings } = front.core;
    const { clock, requestTimeoutMs } = settings;
    const request = listRequestOf('locks', { limit, cursor }, routing.slots)!;
    const context = { routing, connections, coordinators, clock, requestTimeoutMs };
    void listPage(context, identity, request, new AbortController().signal).then((page) => {
      if ('code' in page) return;
      const { locks, nextCursor } = JSON.parse(`{${page.members}}`) as Pick<ListingRecord, 'locks'> & {
        nextCursor?: string;
      };
      for (const lock of locks)
        listing.locks.push({ ...lock, name: callers.nameOf(identity.namespace, lock.name) });
      if (nextCursor === undefined) listing.endedAt = client.now;
      else requestPage(cluster, client, listing, nextCursor);
    });
  });
}
