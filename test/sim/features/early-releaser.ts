/**
 * A client that goes on at the interim response to its release, and acquires the same lock again at once. It follows
 * the rules of the official clients (docs/reference/protocol.md, "Early releases"):
 *
 *   acquiring ─► holding ─► releasing ─interim─► acquiring, with the next token
 *                               └─ in the background: retried until it is confirmed
 *
 * Once a release is confirmed, its claim must have ended in the journal (abort-audit.ts). And no rejection that the
 * client trusts may name a claim that it has released.
 */
import type { Client } from '../actors/client.ts';
import type { Reply } from '../actors/request.ts';
import type { Claim } from '../checks/history.ts';
import type { Cluster } from '../cluster.ts';

/** Long enough for a claim to outlast a failover, so that only the retry of its release frees it. */
const TTL_MS = 10_000;
const PAUSE_MS = 60;
const RETRY_MS = 200;

export class EarlyReleaser {
  private readonly cluster: Cluster;
  private readonly client: Client;
  private readonly name: string;
  /** The owner labels of the claims whose release has returned to its caller. */
  private readonly released = new Set<string>();
  /** The releases that have returned, but are not confirmed. */
  private readonly unconfirmed = new Set<Claim>();
  private resentEndedAt = -Infinity;

  constructor(cluster: Cluster, client: Client, name: string) {
    this.cluster = cluster;
    this.client = client;
    this.name = name;
    this.acquireLater();
  }

  private acquireLater(): void {
    this.client.after(this.client.random.delay(PAUSE_MS), () => this.acquire());
  }

  private acquire(): void {
    const { client, name } = this;
    if (client.stopped) return;
    const claim = client.newClaim(name);
    client.ask({ op: 'acquire', name, claim, ttlMs: TTL_MS }, (reply, { sentAt, copies }, sentLocal) => {
      if (reply?.isClaim) return this.hold(claim, reply, sentLocal);
      if (reply?.code === 'lock_held' && this.unconfirmed.size === 0 && sentAt > this.resentEndedAt)
        this.checkHolder(reply);
      if (reply === undefined || copies > 0) this.release(claim, () => undefined);
      this.acquireLater();
    });
  }

  private checkHolder({ holders }: Reply): void {
    const own = holders.find(({ owner }) => this.released.has(owner));
    if (own !== undefined && this.cluster.hasAllData)
      this.cluster.violate(
        'early release',
        `${this.name}: ${own.owner} rejects its client after its release`,
      );
  }

  private hold(claim: Claim, { fencingToken, waitedMs, expiresInMs }: Reply, sentLocal: number): void {
    const { client } = this;
    claim.fencingToken = fencingToken;
    claim.promisedUntil = client.clock.trueTimeOf(sentLocal + waitedMs + expiresInMs);
    claim.ownedUntilAtLeast = claim.promisedUntil;
    const from = client.now;
    client.after(client.random.delay(PAUSE_MS), () => {
      const until = Math.min(client.now, claim.promisedUntil);
      if (until > from) claim.beliefs.push({ from, until });
      this.release(claim, () => {
        this.released.add(claim.owner);
        // The next acquire shares the release's commit, or finds that it has been sent alone.
        if (client.random.chance(0.5)) this.acquire();
        else this.acquireLater();
      });
    });
  }

  /** Calls `returned` once: at the interim response, or else at the confirmation. */
  private release(claim: Claim, returned: () => void, isResent = false): void {
    const { client, unconfirmed } = this;
    claim.releaseSentAt = Math.min(claim.releaseSentAt, client.now);
    const onInterim = (): void => {
      if (unconfirmed.has(claim)) return;
      unconfirmed.add(claim);
      returned();
    };
    const isEarly = !unconfirmed.has(claim);
    client.ask({ op: 'release', name: this.name, claim, isEarly, onInterim }, (reply, { copies }) => {
      if (reply?.status !== 204 && reply?.status !== 410) {
        if (!client.stopped)
          client.after(client.random.delay(RETRY_MS), () => this.release(claim, returned, true));
        return;
      }
      client.history.recordAbort(claim, client.now);
      if (!unconfirmed.delete(claim)) returned();
      else if (isResent || copies > 0) this.resentEndedAt = client.now;
    });
  }
}
