/** Checks that no fault has left the counts of the quotas too high or too low. */
import { RowKind } from '../../../src/lock/table/row-kinds.ts';
import type { Quota } from '../../../src/platform/config/access/allowances.ts';
import { LIMITS } from '../../../src/platform/limits.ts';
import type { Client } from './client.ts';
import { SIDE_PRINCIPAL } from './request.ts';
import type { Cluster } from '../cluster.ts';
import { type Claim, SIDE_PREFIX } from '../checks/history.ts';

const SIDE_LOCKS = 3;
const AMPLE = 1_000_000;
const TTL_MS = 3_000;

/** The side load keeps running into its quota. All other clients are only counted. */
export const QUOTAS: readonly Quota[] = [
  { scope: 'principals', name: SIDE_PRINCIPAL, locks: SIDE_LOCKS, waiters: 1, sessions: 1, sockets: 1 },
  { scope: 'namespaces', name: '*', locks: AMPLE, waiters: AMPLE, sessions: AMPLE, sockets: AMPLE },
];

/** Call this when the side load holds nothing. Its principal must then get exactly its quota, across all workers. */
export function checkQuotas(cluster: Cluster, client: Client): void {
  checkCounts(cluster);
  const acquire = (claim: Claim, expected: number): void =>
    client.sendUnrecorded({ op: 'acquire', name: claim.name, claim, ttlMs: TTL_MS }, ({ status }) => {
      if (status !== expected) cluster.violate('quota', `${claim.name} got ${status} instead of ${expected}`);
    });
  const [excess, ...allowed] = Array.from({ length: SIDE_LOCKS + 1 }, (_, i) =>
    client.newClaim(`${SIDE_PREFIX}quota/${i}`),
  );
  for (const claim of allowed) acquire(claim, 201);
  // One interval to publish the counts, one to read them, and a margin.
  client.after(3 * LIMITS.usageEveryMs, () => {
    acquire(excess, 429);
    acquire(allowed[0], 200);
  });
}

function checkCounts(cluster: Cluster): void {
  for (const { worker, domain } of cluster.processes.flatMap(({ workers }) => workers)) {
    const tables = worker.shards.flatMap(({ ownedSlots }) =>
      [...ownedSlots.values()].map(({ slot }) => slot.claims),
    );
    const kinds = tables.flatMap((claims) => [...claims.rows()].map((row) => claims.kind(row)));
    const counts = worker.host.quotas!.usage.namespaces.report().get('');
    for (const name of ['claim', 'waiter', 'session'] as const) {
      const { length } = kinds.filter((kind) => kind === RowKind[name]);
      const counted = counts?.[RowKind[name]] ?? 0;
      if (counted !== length)
        cluster.violate('quota', `${domain.name} has ${length} ${name}s, but counts ${counted}`);
    }
  }
}
