/**
 * A client that aborts every acquire, as the official clients do: it ignores the response, and sends a release
 * until that succeeds. The aborts are spread over all steps of plain acquires, waits, acquires in sessions and
 * atomic batches. abort-audit.ts checks that they leave no claim.
 */
import { Op } from '../../../src/platform/op.ts';
import type { Client } from '../actors/client.ts';
import type { Reply } from '../actors/request.ts';
import { type Claim, PLAIN, SIDE_PREFIX } from '../checks/history.ts';
import type { Cluster } from '../cluster.ts';

const NAMES = Array.from({ length: 6 }, (_, i) => `aborted/${i}`);
/** The history has no requests for these, because the model of linearizability lacks atomic batches. */
const BATCH_NAMES = NAMES.map((name) => SIDE_PREFIX + name);
const EVERY_MS = 150;
const RETRY_MS = 200;
const TTL_MS = 4_000;
const WAITS_MS = [0, 0, 800, 12_000];
/** Sessions are short, so that many acquires have to join their slots first. */
const SESSION_MS = 1_500;

export class Aborter {
  private readonly cluster: Cluster;
  private readonly client: Client;
  private session = '';

  constructor(cluster: Cluster, client: Client) {
    this.cluster = cluster;
    this.client = client;
    this.repeat(SESSION_MS, () => this.openSession());
    this.repeat(EVERY_MS, () => this.acquire());
    this.repeat(2 * EVERY_MS, () => this.acquireAtomically());
  }

  /** The session gets no keep-alive, and is used for only half of its TTL. */
  private openSession(): void {
    const session = this.client.newToken();
    this.client.after(TTL_MS / 2, () => {
      if (this.session === session) this.session = '';
    });
    const { now } = this.client;
    this.client.sendSessionOp('open', session, TTL_MS, (reply) => {
      if (reply?.status === 201 && this.client.now < now + TTL_MS / 2) this.session = session;
    });
  }

  private acquire(): void {
    const { client } = this;
    const { random } = client;
    const name = random.pick(NAMES);
    const session = random.chance(0.6) ? this.session : '';
    const target = { ...PLAIN, waitMs: random.pick(WAITS_MS), session };
    let claim = client.newClaim(name, target);
    // Only a client that has chosen its token can release it early.
    while (claim.isMade) claim = client.newClaim(name, target);
    client.ask({ op: 'acquire', name, claim, ttlMs: session === '' ? TTL_MS : 0, target }, () => undefined);
    this.abortSoon(claim, (done) => client.ask({ op: 'release', name, claim }, done));
  }

  private acquireAtomically(): void {
    const { client, cluster } = this;
    cluster.inFront(client.random, (process) => {
      const batch = process.front.core.coordinators.atomic.begin({ held() {}, failed() {}, rejected() {} });
      for (const name of new Set([0, 1, 2].map(() => client.random.pick(BATCH_NAMES)))) {
        const claim = client.newClaim(name);
        const op = cluster.callers.toOp(
          new Op(),
          client.request({ op: 'acquire', name, claim, ttlMs: TTL_MS }),
        );
        op.receivedAt = process.clock.now();
        batch?.add(op);
        this.abortSoon(claim, (done) => client.sendUnrecorded({ op: 'release', name, claim }, done));
      }
      batch?.submit();
    });
  }

  /** The delay is spread evenly over the orders of magnitude from 0.1 ms to 1 s. */
  private abortSoon(claim: Claim, send: (done: (reply: Reply | undefined) => void) => void): void {
    const { client } = this;
    const release = (): void => {
      claim.releaseSentAt = Math.min(claim.releaseSentAt, client.now);
      send((reply) => {
        if (reply?.status === 204 || reply?.status === 410) client.history.recordAbort(claim, client.now);
        else if (!client.stopped) client.after(RETRY_MS, release);
      });
    };
    client.after(10 ** client.random.between(-1, 3), release);
  }

  private repeat(everyMs: number, work: () => void): void {
    const { client } = this;
    client.after(client.random.delay(everyMs), () => {
      if (client.stopped) return;
      work();
      this.repeat(everyMs, work);
    });
  }
}
