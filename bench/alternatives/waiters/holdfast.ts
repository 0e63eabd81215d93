/** Holdfast in `npm run bench:waiters`: the waiting clients are spread over all processes. */
import { WebSocket } from 'ws';
import { hold, type LockService, type Turn } from './turns.ts';

const SOCKETS_A_PROCESS = 10;
const NAME = 'the-one-lock';
const WAIT_MS = 300_000;

/** The fields of responses and events that this benchmark reads. */
interface Message {
  readonly id: number;
  readonly event?: string;
  readonly status?: number;
  readonly lockToken?: string;
  readonly position?: number;
}

type Listener = (message: Message) => void;

/** One JSON WebSocket that many clients share. */
class SharedSocket {
  private readonly socket: WebSocket;
  private readonly responses = new Map<number, Listener>();
  private readonly queued = new Map<number, Listener>();
  private next = 1;

  private constructor(socket: WebSocket) {
    this.socket = socket;
    socket.on('message', (data) => {
      const message = JSON.parse(String(data)) as Message | Message[];
      for (const one of Array.isArray(message) ? message : [message]) this.take(one);
    });
  }

  static async open(url: string): Promise<SharedSocket> {
    const socket = new WebSocket(url, 'holdfast.v1.json');
    await new Promise((resolve, reject) => socket.once('open', resolve).once('error', reject));
    return new SharedSocket(socket);
  }

  /** `queued` resolves with the client's position once the request is in the queue. */
  request(request: object): { readonly response: Promise<Message>; readonly queued: Promise<number> } {
    const id = this.next++;
    const response = new Promise<Message>((resolve) => this.responses.set(id, resolve));
    const queued = new Promise<number>((resolve) =>
      this.queued.set(id, ({ position }) => resolve(position!)),
    );
    this.socket.send(JSON.stringify({ id, ...request }));
    return { response, queued };
  }

  close(): void {
    this.socket.close();
  }

  private take(message: Message): void {
    const open = message.event === 'queued' ? this.queued : this.responses;
    const listener = open.get(message.id);
    open.delete(message.id);
    listener?.(message);
  }
}

export class HoldfastService implements LockService {
  readonly name: string;
  readonly durability = 'yes (etcd, fsync)';
  private readonly wsUrls: readonly string[];

  /** @param wsUrls the URLs of the processes that the clients are spread over */
  constructor(wsUrls: readonly string[]) {
    this.wsUrls = wsUrls;
    this.name = `Holdfast, ${wsUrls.length === 1 ? 'one process' : `${wsUrls.length} processes`}`;
  }

  async run(clients: number, holdMs: number): Promise<readonly Turn[]> {
    const sockets: SharedSocket[] = [];
    for (let i = 0; i < SOCKETS_A_PROCESS; i++)
      for (const wsUrl of this.wsUrls) sockets.push(await SharedSocket.open(wsUrl));
    const first = await sockets[0].request({ op: 'acquire', name: NAME }).response;
    const turns: Promise<Turn>[] = [];
    for (let i = 0; i < clients; i++) {
      const socket = sockets[i % sockets.length];
      const { response, queued } = socket.request({ op: 'acquire', name: NAME, waitMs: WAIT_MS });
      const position = await queued;
      turns.push(response.then((claim) => this.turn(socket, claim, position, holdMs)));
    }
    await sockets[0].request({ op: 'release', name: NAME, lockToken: first.lockToken }).response;
    const ended = await Promise.all(turns);
    for (const socket of sockets) socket.close();
    return ended;
  }

  private async turn(socket: SharedSocket, claim: Message, position: number, holdMs: number): Promise<Turn> {
    if (claim.status !== 201) throw new Error(`a wait ended with ${JSON.stringify(claim)}`);
    const grantedAt = performance.now();
    await hold(holdMs);
    const releasedAt = performance.now();
    const released = await socket.request({ op: 'release', name: NAME, lockToken: claim.lockToken }).response;
    if (released.status !== 204) throw new Error(`a release ended with ${JSON.stringify(released)}`);
    return { position, grantedAt, releasedAt };
  }
}
