/** Queues more readers behind one writer than two journal entries can grant. */
import { HERD, PLAIN, type Target } from '../checks/history.ts';
import type { Client } from './client.ts';

const READERS = 1_200;
const READER: Target = { ...PLAIN, mode: 'shared', waitMs: 8_000 };
const TTL_MS = 1_000;

export function sendHerd(client: Client): void {
  const acquire = (target: Target, ttlMs: number, then?: () => void): void => {
    const claim = client.newClaim(HERD, target);
    client.ask({ op: 'acquire', name: HERD, claim, ttlMs, target, metadata: '' }, (reply, _, sentLocal) => {
      then?.();
      if (reply?.status !== 201) return;
      claim.promisedUntil = client.clock.trueTimeOf(sentLocal + reply.waitedMs + reply.expiresInMs);
      claim.beliefs.push({ from: client.now, until: claim.promisedUntil });
      if (client.random.chance(0.9)) return;
      // Some releases meet a claim that has expired, but that the worker has not ended yet.
      client.after(ttlMs + client.random.between(0, 60), () => {
        claim.releaseSentAt = client.now;
        client.ask({ op: 'release', name: HERD, claim }, () => undefined);
      });
    });
  };
  client.after(client.random.between(1_000, 5_000), () =>
    acquire(PLAIN, TTL_MS, () => {
      for (let i = 0; i < READERS; i++) acquire(READER, TTL_MS);
    }),
  );
}
