/** A client that keeps one slot large and changing, so that its checkpoints have several chunks. */
import type { Claim } from '../checks/history.ts';
import type { Client } from './client.ts';
import { PIPED_TTL_MS_MAX } from './piper.ts';

const LOCKS = 10;
const EVERY_MS = 150;

/** Its renewals show whether a lock was lost on the way to another owner. */
export function keepLarge(client: Client, tag: string): void {
  const { random } = client;
  const held = new Map<string, Claim>();
  const next = (): void => {
    if (client.stopped) return;
    const name = `{${tag}}/${random.below(LOCKS)}`;
    const metadata = JSON.stringify({ note: random.hex(4).padEnd(900) });
    const claim = held.get(name) ?? client.newClaim(name);
    claim.ownedUntilAtLeast = claim.firstSentAt + PIPED_TTL_MS_MAX * 0.999;
    const op = held.has(name) ? 'renew' : 'acquire';
    client.ask({ op, name, claim, ttlMs: PIPED_TTL_MS_MAX, metadata }, (reply) => {
      if (reply?.status === 201) held.set(name, claim);
      client.after(random.delay(EVERY_MS), next);
    });
  };
  next();
}
