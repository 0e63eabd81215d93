/**
 * A client connection that reconnects, to any of several processes, like that of
 * a careful client.
 *
 *   none ─ask─► connecting ─► up ─ cut, or response timeout  ─► none
 *                               └─ left (the server drains): responses still arrive, new requests go elsewhere
 */
import { BinarySocket, type BinaryResponse, type BinaryRequest } from '../sockets.ts';
import { CODES } from '../../src/platform/errors.ts';
import { pause } from '../servers/holdfast.ts';

/** The oldest version with early releases. */
const PROTOCOL = 'holdfast.v1.1.bin';
const RECONNECT_MS = 50;
const GIVE_UP_MS = 30_000;

export interface LineSettings {
  /** Returns the URL for the n-th try since the last successful connection. */
  readonly wsUrl: (tries: number) => string;
  /** If a response takes longer, the connection is closed. */
  readonly responseMs?: number;
  readonly headers?: Record<string, string>;
}

export interface Reply {
  readonly response: BinaryResponse;
  /** The URL of the process that responded. */
  readonly url: string;
}

export class Line {
  private readonly settings: LineSettings;
  private socket: Promise<BinarySocket> | undefined;
  /** The URL of the current or last connection. */
  url = '';
  private isClosed = false;

  constructor(settings: LineSettings) {
    this.settings = settings;
  }

  /** Sends a request. Rejects with a CutError if the connection ends before the response. */
  async ask(request: BinaryRequest): Promise<Reply> {
    const mine = (this.socket ??= this.open());
    const socket = await mine;
    const response = await this.inTime(socket, socket.ask(request));
    if (response.code === CODES.draining.wire && this.socket === mine) this.socket = undefined;
    return { response, url: socket.socket.url };
  }

  /** Uses a new connection for later requests. Open ones still get their responses. */
  leave(): void {
    const left = this.socket;
    this.socket = undefined;
    void left?.then(closeWhenIdle, () => undefined);
  }

  async close(): Promise<void> {
    this.isClosed = true;
    (await this.socket?.catch(() => undefined))?.close();
  }

  private async inTime(socket: BinarySocket, response: Promise<BinaryResponse>): Promise<BinaryResponse> {
    const { responseMs } = this.settings;
    if (responseMs === undefined) return response;
    const timer = setTimeout(() => socket.terminate(), responseMs);
    try {
      return await response;
    } finally {
      clearTimeout(timer);
    }
  }

  /** Connects, and forgets the connection when it fails or closes. */
  private open(): Promise<BinarySocket> {
    const mine = this.connect();
    const forget = (): void => {
      if (this.socket === mine) this.socket = undefined;
    };
    void mine.then((socket) => socket.closed.then(forget), forget);
    return mine;
  }

  private async connect(): Promise<BinarySocket> {
    const until = performance.now() + GIVE_UP_MS;
    for (let tries = 0; ; tries++) {
      const url = this.settings.wsUrl(tries);
      try {
        const socket = await BinarySocket.open(url, this.settings.headers, PROTOCOL);
        this.url = url;
        return socket;
      } catch (error) {
        if (performance.now() > until || this.isClosed) throw error;
        await pause(RECONNECT_MS);
      }
    }
  }
}

async function closeWhenIdle(socket: BinarySocket): Promise<void> {
  // Pause first: requests that waited for this socket to connect have not been sent yet.
  do await pause(RECONNECT_MS);
  while (socket.open > 0);
  socket.close();
}
