/**
 * Opens a port so that Node accepts many connections in one turn of its event loop.
 *
 * Node accepts one connection per turn and listening socket. If 500 busy connections make a turn last 50 ms, the
 * last of 200 new ones waits for 10 s, and a probe fails. So on Linux, many sockets listen on the port
 * (`SO_REUSEPORT`), and the kernel spreads new connections over them.
 */
import { once } from 'node:events';
import { type AddressInfo, createServer, type ListenOptions, Server, type Socket } from 'node:net';
import { Server as TlsServer } from 'node:tls';
import { LIMITS } from '../../../platform/limits.ts';

/** In the example above, each has about three of the new connections. */
const SOCKETS = 64;
/** Bun's HTTP server doesn't share its port with other sockets. */
const CAN_SHARE = process.platform === 'linux' && process.versions['bun'] === undefined;

export class Acceptors {
  private readonly server: Server;
  private readonly others: Server[] = [];

  /** @param server listens itself, and also gets the connections of the other sockets */
  constructor(server: Server) {
    this.server = server;
  }

  /** Resolves with the port. */
  async listen(host: string, port: number): Promise<number> {
    if (!CAN_SHARE) return (await listen(this.server, { host, port })).port;
    // Shared sockets would also share the port with another Holdfast. An exclusive one proves that it is free.
    const probe = createServer((socket) => socket.destroy());
    const free = await listen(probe, { host, port });
    probe.close();
    const shared = { host: free.address, port: free.port, reusePort: true };
    await listen(this.server, shared);
    // The options that Node's HTTP and HTTPS servers have.
    const options = { noDelay: true, allowHalfOpen: !(this.server instanceof TlsServer) };
    const passOn = (socket: Socket): boolean => this.server.emit('connection', socket);
    while (this.others.length < SOCKETS - 1) {
      const other = createServer(options, passOn);
      this.others.push(other);
      await listen(other, shared);
    }
    return free.port;
  }

  /** Open connections stay open. */
  close(): void {
    // The HTTP server's own `close` also closes idle connections, on which a request may be under way.
    for (const server of [this.server, ...this.others.splice(0)])
      if (server.listening) Server.prototype.close.call(server);
  }
}

async function listen(server: Server, options: ListenOptions): Promise<AddressInfo> {
  await once(server.listen({ ...options, exclusive: true, backlog: LIMITS.socketsMax }), 'listening');
  return server.address() as AddressInfo;
}
