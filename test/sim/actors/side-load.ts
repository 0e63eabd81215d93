/**
 * Clients whose requests the model of linearizability does not cover. They share a few locks of their own.
 * Only their claims are in the history, so exclusion, promised times and the journals are still checked.
 */
import type { BatchResponder } from '../../../src/api/multi-step/coordination.ts';
import { Kind, KindFlag, Op } from '../../../src/platform/op.ts';
import { type Claim, PLAIN, SIDE_PREFIX } from '../checks/history.ts';
import { checkQuotas } from './quota-probe.ts';
import type { Cluster } from '../cluster.ts';
import type { SimProcess } from '../process.ts';
import type { Client, Submission } from './client.ts';
import { readReply, type Reply } from './request.ts';
import type { OpenRequest } from '../../../src/api/connections/open-request.ts';

const NAMES = Array.from({ length: 8 }, (_, i) => `${SIDE_PREFIX}${i}`);
const TTL_MS = 2_000;
/** Half of the locks have one, so that checkpoints and handovers meet delays. */
const LOCK_DELAY_MS = 1_000;
const EVERY_MS = 250;
/** This long after the last request, every claim has ended. */
const REST_MS = 4 * TTL_MS;

interface OpenWatch {
  readonly process: SimProcess;
  request?: OpenRequest | undefined;
  /** The last state that it has received. */
  last?: Reply;
}

export class SideLoad {
  private readonly cluster: Cluster;
  private readonly client: Client;
  /** By lock. */
  private readonly watches = new Map<string, OpenWatch>();

  constructor(cluster: Cluster, client: Client) {
    this.cluster = cluster;
    this.client = client;
    this.repeat(
      () => this.releaseCarelessly(),
      () => cluster.options.quotas && checkQuotas(cluster, client),
    );
    this.repeat(() => cluster.inFront(client.random, (process) => this.acquireAtomically(process)));
    this.repeat(
      () => cluster.inFront(client.random, (process) => this.watch(process)),
      () => this.endWatches(),
    );
  }

  /** Every watch must know by now that its lock is free. */
  private endWatches(): void {
    const { cluster } = this;
    for (const [name, { process, request, last }] of this.watches) {
      if (!process.alive) continue;
      if (last?.holders.length !== 0)
        cluster.violate('liveness', `the watch of ${name} at ${process.id} shows ${JSON.stringify(last)}`);
      cluster.scheduler.after(0, `${process.id} loses a watcher`, () => request?.leave(), process.domain);
    }
  }

  /** Says "sent once" in the release, although a copy of the acquire follows it. */
  private releaseCarelessly(): void {
    const { client } = this;
    const claim = client.newClaim(client.random.pick(NAMES));
    const sentLocal = client.clock.now();
    client.sendUnrecorded(acquireOf(claim), (reply) => {
      if (reply.status !== 201 || claim.fencingToken !== 0) return;
      const count = ({ status }: Reply): void => void (status === 201 && client.history.revived++);
      this.hold(claim, reply, sentLocal, () => client.sendUnrecorded(acquireOf(claim), count));
    });
  }

  private acquireAtomically(process: SimProcess): void {
    const { client } = this;
    const names = new Set([0, 1, 2].map(() => client.random.pick(NAMES)));
    const claims = [...names].map((name) => client.newClaim(name));
    const sentLocal = client.clock.now();
    const held: BatchResponder['held'] = (source, starts) => {
      for (const [i, claim] of claims.entries()) this.hold(claim, readReply(source, starts[i]), sentLocal);
    };
    const batch = process.front.core.coordinators.atomic.begin({ held, failed() {}, rejected() {} });
    for (const claim of claims) batch?.add(this.opOf(acquireOf(claim), process));
    batch?.submit();
  }

  private watch(process: SimProcess): void {
    const name = this.client.random.pick(NAMES);
    if (this.watches.get(name)?.process.alive) return;
    const op = Object.assign(this.opOf({ op: 'get', name }, process), { kind: Kind.watch });
    const end = (): void => void this.watches.delete(name);
    const watch: OpenWatch = { process };
    this.watches.set(name, watch);
    watch.request = process.front.core.coordinators.waits.submit(op, {
      interim: (source, at) => void (watch.last = readReply(source, at)),
      final: end,
      rejected: end,
    });
  }

  /** Relies on the claim for a while, sometimes until it expires, and then releases it. */
  private hold(claim: Claim, reply: Reply, sentLocal: number, afterRelease?: () => void): void {
    const { client } = this;
    claim.fencingToken = reply.fencingToken;
    claim.promisedUntil = client.clock.trueTimeOf(sentLocal + reply.waitedMs + reply.expiresInMs);
    const belief = { from: client.now, until: claim.promisedUntil };
    claim.beliefs.push(belief);
    client.after(client.random.between(0, client.random.chance(0.2) ? 1.5 * TTL_MS : 100), () => {
      belief.until = Math.min(belief.until, client.now);
      claim.releaseSentAt = client.now;
      client.sendUnrecorded(
        { op: 'release', name: claim.name, claim, flags: KindFlag.sentOnce.bit },
        ({ status }) => {
          if (status === 204 && client.random.chance(0.4)) afterRelease?.();
        },
      );
    });
  }

  private opOf(submission: Submission, process: SimProcess): Op {
    const op = this.cluster.callers.toOp(new Op(), this.client.request(submission));
    op.receivedAt = process.clock.now();
    return op;
  }

  private repeat(work: () => void, atRest: () => void = () => undefined): void {
    const { client } = this;
    client.after(client.random.delay(EVERY_MS), () => {
      if (client.stopped) return client.after(client.stoppedAt + REST_MS - client.now, atRest);
      work();
      this.repeat(work, atRest);
    });
  }
}

function acquireOf(claim: Claim): Submission {
  const target = { ...PLAIN, lockDelayMs: NAMES.indexOf(claim.name) % 2 === 0 ? 0 : LOCK_DELAY_MS };
  return { op: 'acquire', name: claim.name, claim, ttlMs: TTL_MS, target };
}
