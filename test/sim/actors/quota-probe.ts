/** Checks that no fault has left the counts of the quotas too high or too low. */
import type { ClaimTable } from '../../../src/lock/table/claim-table.ts';
import { latin1 } from '../../../src/lock/latin1.ts';
import { RowKind } from '../../../src/lock/table/row-kinds.ts';
import { type Scope, SCOPES } from '../../../src/lock/table/usage.ts';
import type { Quota } from '../../../src/platform/config/access/allowances.ts';
import { LIMITS } from '../../../src/platform/limits.ts';
import type { Client } from './client.ts';
import { SIDE_PRINCIPAL } from './request.ts';
import type { Cluster } from '../cluster.ts';
import { type Claim, SIDE_PREFIX } from '../checks/history.ts';

const SIDE_LOCKS = 3;
const AMPLE = 1_000_000;
const TTL_MS = 3_000;
const EVERY_MS = 250;
/** This long after the last request, its claim has expired and all workers know that. */
const REST_MS = 7_000;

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

/** For runs without the side load: uses the quota up with claims that expire, and checks it at the end. */
export function exhaustQuota(cluster: Cluster, client: Client): void {
  client.after(client.random.delay(EVERY_MS), () => {
    if (client.stopped)
      return client.after(client.stoppedAt + REST_MS - client.now, () => checkQuotas(cluster, client));
    const claim = client.newClaim(`${SIDE_PREFIX}${client.random.below(2 * SIDE_LOCKS)}`);
    client.sendUnrecorded({ op: 'acquire', name: claim.name, claim, ttlMs: LIMITS.ttlMsMin });
    exhaustQuota(cluster, client);
  });
}

function checkCounts(cluster: Cluster): void {
  for (const { worker, domain } of cluster.processes.flatMap(({ workers }) => workers)) {
    const rows = worker.shards.flatMap(({ ownedSlots }) =>
      [...ownedSlots.values()].flatMap(({ slot }) => usersOf(slot.claims)),
    );
    for (const scope of SCOPES) {
      const report = worker.host.quotas!.usage[scope].report();
      for (const user of new Set([...report.keys(), ...rows.map((row) => row[scope])]))
        for (const name of ['claim', 'waiter', 'session'] as const) {
          const { length } = rows.filter((row) => row[scope] === user && row.kind === RowKind[name]);
          const counted = report.get(user)?.[RowKind[name]] ?? 0;
          if (counted !== length)
            cluster.violate(
              'quota',
              `${domain.name} has ${length} ${name}s of "${user}", but counts ${counted}`,
            );
        }
    }
  }
}

/** The kind, namespace and principal of each row. The default namespace is ''. */
function usersOf(claims: ClaimTable): (Record<Scope, string> & { kind: RowKind })[] {
  return claims.rows().map((row) => ({
    kind: claims.kind(row),
    namespaces:
      /^([a-z][\w-]*)\0/.exec(latin1(claims.bytes, claims.keyAt(row), claims.keyLength(row)))?.[1] ?? '',
    principals: latin1(claims.bytes, claims.principalAt(row), claims.principalLength(row)),
  }));
}
