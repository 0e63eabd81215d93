/** An application that keeps plain locks and sessions renewed, through whichever process serves. */
import type { Client, Transport } from '../actors/client.ts';
import { newClient } from '../actors/load.ts';
import type { Reply, Request } from '../actors/request.ts';
import { History, PLAIN } from '../checks/history.ts';
import type { Cluster } from '../cluster.ts';

const TTL_MS = 10_000;
const RETRY_MS = 50;

export class Holders {
  /** Lost locks and sessions, and errors other than `draining`. */
  readonly harm: string[] = [];
  granted = 0;
  slowestMs = 0;
  private readonly client: Client;
  private readonly transport: Transport;
  /** By lock or session. */
  private readonly promisedUntil = new Map<string, number>();

  constructor(cluster: Cluster) {
    const history = new History(cluster.closedAt, cluster.killedAt, cluster.events);
    this.client = newClient(cluster, cluster.random, history, 'c0');
    this.transport = cluster.transport('holders');
  }

  /** Those whose renewal has had no response in time. */
  get overdue(): string[] {
    return [...this.promisedUntil].flatMap(([what, until]) => (until < this.client.now ? what : []));
  }

  holdLock(name: string): void {
    const acquire = { ...this.acquireOf(name), ttlMs: TTL_MS };
    this.send(acquire, () => {
      this.granted++;
      this.keepRenewed(name, { ...acquire, op: 'renew' });
    });
  }

  holdSession(session: string, locks: number): void {
    const about = { ...this.client.request({ op: 'get', name: '' }), flags: 0, session };
    this.send({ ...about, op: 'open', ttlMs: TTL_MS }, () => {
      this.keepRenewed(session, { ...about, op: 'keepalive' });
      for (let i = 0; i < locks; i++)
        this.send(this.acquireOf(`${session}/${i}`, session), () => this.granted++);
    });
  }

  private acquireOf(name: string, session = ''): Request {
    const target = { ...PLAIN, session };
    const claim = this.client.newClaim(name, target);
    return { ...this.client.request({ op: 'acquire', name, claim, target, metadata: '' }), flags: 0 };
  }

  private keepRenewed(what: string, request: Request): void {
    const { client } = this;
    client.after(client.random.between(TTL_MS / 6, TTL_MS / 3), () => {
      const sentAt = client.now;
      this.send(request, () => {
        this.slowestMs = Math.max(this.slowestMs, client.now - sentAt);
        this.promisedUntil.set(what, sentAt + TTL_MS);
        this.keepRenewed(what, request);
      });
    });
  }

  private send(request: Request, succeeded: () => void): void {
    const retry = (): void => this.client.after(RETRY_MS, () => this.send(request, succeeded));
    const reply = (_: number, { code }: Reply): void => {
      if (code === '') succeeded();
      else if (code === 'draining') retry();
      else this.harm.push(`${request.op} ${request.name || request.session}: ${code}`);
    };
    this.transport.send({ requests: [request], reply, lost: retry });
  }
}
