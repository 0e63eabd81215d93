/**
 * Replicas of scheduled jobs. They all try the current firing of each job, and report a success, a failure or
 * nothing. No firing may start after its success was acknowledged, and none may be called done without one.
 */
import type { Client } from '../actors/client.ts';
import type { Reply, Request } from '../actors/request.ts';
import { PLAIN, SIDE_PREFIX } from '../checks/history.ts';
import type { Cluster } from '../cluster.ts';

/** The history has no requests for these, because the model of linearizability lacks firings. */
export const JOBS = [`${SIDE_PREFIX}job/a`, `${SIDE_PREFIX}job/b`];
/** A new firing is due this often, and latecomers try any of the last few. */
const PERIOD_MS = 1_500;
const LATE_PERIODS = 8;
const EVERY_MS = 250;
const RETRY_MS = 200;
const TTL_MS = 1_500;
/** Every third firing has this keep, so that records are also dropped. Clocks drift by less than the margin. */
const KEEP_MS = 6_000;
const KEEP_MARGIN_MS = 20;

interface Firing {
  readonly keepMs: number;
  /** The fencing tokens of its attempts, and when the client learned of each. */
  readonly starts: { readonly fencingToken: number; readonly at: number }[];
  /** The attempts whose success was acknowledged, and when that was first sent. */
  readonly successes: Firing['starts'];
  isSuccessSent: boolean;
}

export class JobRunner {
  private readonly cluster: Cluster;
  /** By job and key. */
  private readonly firings = new Map<string, Firing>();

  constructor(cluster: Cluster, replicas: readonly Client[]) {
    this.cluster = cluster;
    for (const client of replicas) this.repeat(client);
  }

  private repeat(client: Client): void {
    client.after(client.random.delay(EVERY_MS), () => {
      if (client.stopped) return;
      this.fire(client);
      this.repeat(client);
    });
  }

  private fire(client: Client): void {
    const { random } = client;
    const name = random.pick(JOBS);
    const period = Math.floor(client.now / PERIOD_MS) - (random.chance(0.3) ? random.below(LATE_PERIODS) : 0);
    const id = `${name} ${period}`;
    const keepMs = period % 3 === 0 ? KEEP_MS : 0;
    const firing = this.firings.get(id) ?? { keepMs, starts: [], successes: [], isSuccessSent: false };
    this.firings.set(id, firing);
    const target = { ...PLAIN, waitMs: random.pick([0, 2_000]) };
    let claim = client.newClaim(name, target);
    while (claim.isMade) claim = client.newClaim(name, target);
    const acquire = client.request({ op: 'acquire', name, claim, ttlMs: TTL_MS, target });
    const release = client.request({ op: 'release', name, claim });
    client.sendRequest({ ...acquire, firing: String(period), keepMs }, ({ code, isClaim, fencingToken }) => {
      if (code === 'already_succeeded' && !firing.isSuccessSent)
        this.cluster.violate('firing', `${id} is said to have succeeded, but nobody has reported that`);
      if (!isClaim || claim.fencingToken !== 0) return;
      claim.fencingToken = fencingToken;
      firing.starts.push({ fencingToken, at: client.now });
      this.check(id, firing);
      // Some runs outlast their claim.
      client.after(random.between(0, random.chance(0.15) ? 1.5 * TTL_MS : 200), () => {
        const outcome = random.pick(['succeeded', 'succeeded', 'failed', undefined] as const);
        const success = { fencingToken, at: client.now };
        claim.releaseSentAt = client.now;
        firing.isSuccessSent ||= outcome === 'succeeded';
        this.send(client, { ...release, outcome }, ({ status }) => {
          if (status === 204 && outcome === 'succeeded') firing.successes.push(success);
          this.check(id, firing);
        });
      });
    });
  }

  private send(client: Client, request: Request, done: (reply: Reply) => void): void {
    client.sendRequest(request, (reply) => {
      if (reply.status < 500) done(reply);
      else if (!client.stopped) client.after(RETRY_MS, () => this.send(client, request, done));
    });
  }

  /** Fencing tokens order the attempts, whenever their responses arrive. */
  private check(id: string, { keepMs, starts, successes }: Firing): void {
    const { cluster } = this;
    if (!cluster.hasAllData || (keepMs > 0 && !cluster.options.honestClocks)) return;
    for (const success of successes) {
      const keptUntil = success.at + (keepMs || Infinity) - KEEP_MARGIN_MS;
      const again = starts.find(
        ({ fencingToken, at }) => fencingToken > success.fencingToken && at < keptUntil,
      );
      if (again !== undefined)
        cluster.violate(
          'firing',
          `${id} started (${again.fencingToken}) after its success (${success.fencingToken})`,
        );
    }
  }
}
