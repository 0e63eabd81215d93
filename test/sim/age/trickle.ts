/** Short-lived clients that send one op at a time. Each has a new key, connection, lock name and session. */
import { KindFlag } from '../../../src/platform/op.ts';
import type { Request } from '../actors/request.ts';
import { PLAIN } from '../checks/history.ts';
import type { Cluster } from '../cluster.ts';
import type { Random } from '../../../harness/random.ts';

type Step = Partial<Request> & Pick<Request, 'op'>;

const TTL_MS = 3_000;
const STEP_MS = 50;

/** Some clients clean up after themselves, and some just disappear. */
const SCRIPTS: readonly ((token: string, other: string) => Step[])[] = [
  (token) => [
    { op: 'acquire', token },
    { op: 'renew', token },
    { op: 'release', token, ttlMs: 0 },
  ],
  (token) => [
    { op: 'acquire', token, lockDelayMs: 1_000 },
    { op: 'get', flags: KindFlag.cached.bit, ttlMs: 0 },
  ],
  (token, other) => [
    { op: 'acquire', token },
    { op: 'acquire', token: other, waitMs: TTL_MS },
    { op: 'release', token, ttlMs: 0 },
  ],
  (token, other) => [
    { op: 'acquire', token, mode: 'shared' },
    { op: 'acquire', token: other, waitMs: TTL_MS },
  ],
  (token, session) => [
    { op: 'open', name: '', session },
    { op: 'acquire', token, session, ttlMs: 0 },
  ],
  (token, session) => [
    { op: 'open', name: '', session },
    { op: 'acquire', token, session, ttlMs: 0 },
    { op: 'end', name: '', session, ttlMs: 0 },
  ],
];

export class Trickle {
  clients = 0;
  /** Locks and sessions. */
  granted = 0;
  private readonly cluster: Cluster;
  private readonly random: Random;

  constructor(cluster: Cluster, random: Random) {
    this.cluster = cluster;
    this.random = random;
  }

  /** Starts a client now, and another one every `everyMs`. */
  start(everyMs: number): void {
    const { scheduler } = this.cluster;
    const client = `client-${++this.clients}`;
    const transport = this.cluster.transport(client);
    const usual = { ...PLAIN, client, name: `job/${client}`, token: '', owner: client, ttlMs: TTL_MS };
    const steps = this.random.pick(SCRIPTS)(this.uuid(), this.uuid());
    for (const [i, step] of steps.entries())
      scheduler.after(i * STEP_MS, `${client} sends`, () =>
        transport.send({
          requests: [{ ...usual, fencingToken: 0, flags: 0, metadata: '', ...step }],
          reply: (_, { status }) => void (status === 201 && this.granted++),
          lost() {},
        }),
      );
    scheduler.after(steps.length * STEP_MS, `${client} exits`, () => transport.close());
    scheduler.after(everyMs, 'a client starts', () => this.start(everyMs));
  }

  private uuid(): string {
    return [4, 2, 2, 2, 6].map((bytes) => this.random.hex(bytes)).join('-');
  }
}
