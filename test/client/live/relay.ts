/** A relay between client and server that can be cut silently: it then drops all data without closing. */
import { connect, createServer, type AddressInfo, type Server, type Socket } from 'node:net';

export class Relay {
  private readonly server: Server;
  private readonly sockets = new Set<Socket>();
  /** Dropped bytes are gone for good, so these connections never recover. */
  private readonly dead = new WeakSet<Socket>();
  private prefix = '';
  /** Where new connections lead. */
  toPort: number;
  /** The delay of each chunk, in each direction. */
  delayMs = 0;
  isCut = false;
  /** While it is set, new connections get this HTTP response, as from a proxy without a route. */
  ownResponse: string | undefined;
  ownResponses = 0;

  private constructor(toPort: number) {
    this.toPort = toPort;
    this.server = createServer((near) => {
      const { ownResponse } = this;
      if (ownResponse !== undefined) {
        this.ownResponses++;
        return void near.on('error', () => undefined).once('data', () => near.end(ownResponse));
      }
      const far = connect(this.toPort, '127.0.0.1');
      this.hand(near, far);
      this.hand(far, near);
    });
  }

  /** `prefix` is the path under which a proxy at `toPort` serves Holdfast. */
  static async start(toPort: number, prefix = ''): Promise<Relay> {
    const relay = new Relay(toPort);
    relay.prefix = prefix;
    await new Promise<void>((resolve) => relay.server.listen(0, '127.0.0.1', resolve));
    return relay;
  }

  get url(): string {
    return `http://127.0.0.1:${(this.server.address() as AddressInfo).port}${this.prefix}`;
  }

  stop(): void {
    this.server.close();
    this.reset();
  }

  /** Resets all connections, so that both ends notice. */
  reset(): void {
    for (const socket of this.sockets) socket.destroy();
  }

  /** Cuts only the connections that are open now, like a firewall that loses its state. */
  forget(): void {
    for (const socket of this.sockets) this.dead.add(socket);
  }

  private hand(from: Socket, to: Socket): void {
    this.sockets.add(from);
    from.on('data', (chunk) => {
      if (this.isCut) this.dead.add(from);
      if (this.dead.has(from)) return;
      if (this.delayMs > 0) setTimeout(() => to.write(chunk), this.delayMs);
      else to.write(chunk);
    });
    from.on('error', () => undefined);
    from.on('close', () => {
      this.sockets.delete(from);
      if (!this.dead.has(from) && !this.isCut) to.destroy();
    });
  }
}
