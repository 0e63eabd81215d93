/** A client that sends exactly the requests that a story names: it neither renews nor retries by itself. */
import type { ClientConnection } from '../actors/client-connection.ts';
import type { Reply, Request } from '../actors/request.ts';
import { PLAIN } from '../checks/history.ts';
import type { SimProcess } from '../process.ts';
import type { Scheduler } from '../world/scheduler.ts';

const TTL_MS = 30_000;
const STATUSES: Readonly<Record<number, string>> = {
  100: 'queued',
  108: 'released early',
  200: 'ok',
  201: 'granted',
  204: 'released',
};

/** What the client has heard about one request so far. */
export interface Heard {
  /** `pending`, one of STATUSES, or an error code. */
  outcome: string;
  fencingToken: number;
}

/** A client has one lock token, and its name is its owner label. */
export function requestOf(op: Request['op'], lock: string, client: string): Request {
  const token = client && client.padEnd(22, '-');
  const ttlMs = op === 'acquire' ? TTL_MS : 0;
  return {
    ...PLAIN,
    client,
    op,
    name: lock,
    token,
    owner: client,
    ttlMs,
    fencingToken: 0,
    flags: 0,
    metadata: '',
  };
}

export class StoryClient {
  private readonly scheduler: Scheduler;
  private readonly name: string;
  private process: SimProcess;
  private connection: ClientConnection;

  constructor(scheduler: Scheduler, name: string, process: SimProcess) {
    this.scheduler = scheduler;
    this.name = name;
    this.process = process;
    this.connection = process.front.connect(() => {});
  }

  /** Requests that are still on their way arrive at the former process. */
  moveTo(process: SimProcess): void {
    this.process = process;
    this.connection = process.front.connect(() => {});
  }

  /** @param inTransitMs how long the network takes to deliver the request */
  acquire(lock: string, { waitMs = 0, inTransitMs = 0 } = {}): Heard {
    return this.send({ ...requestOf('acquire', lock, this.name), waitMs }, inTransitMs);
  }

  renew(lock: string): Heard {
    return this.send(requestOf('renew', lock, this.name));
  }

  release(lock: string, { isEarly = false } = {}): Heard {
    return this.send({ ...requestOf('release', lock, this.name), isEarly });
  }

  private send(request: Request, inTransitMs = 0): Heard {
    const { connection, process } = this;
    const heard = { outcome: 'pending', fencingToken: 0 };
    const reply = (_: number, { status, code, fencingToken }: Reply): void => {
      Object.assign(heard, { outcome: code || STATUSES[status], fencingToken });
    };
    const arrive = (): void => connection.receive({ requests: [request], reply });
    this.scheduler.after(inTransitMs, `${request.op} of ${this.name}`, arrive, process.domain);
    return heard;
  }
}
