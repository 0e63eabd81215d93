/** A loopback port that passes connections on to the server, and cuts them during an outage. */
import { once } from 'node:events';
import { type AddressInfo, connect, createServer, type Socket } from 'node:net';

const HOST = '127.0.0.1';

export class Relay {
  private readonly listener = createServer({ noDelay: true }, (client) => this.accept(client));
  private readonly sockets = new Set<Socket>();
  private readonly serverPort: number;
  private isDown = false;

  constructor(serverPort: number) {
    this.serverPort = serverPort;
  }

  /** Returns the relay's URL. */
  async listen(): Promise<string> {
    await once(this.listener.listen(0, HOST), 'listening');
    return `http://${HOST}:${(this.listener.address() as AddressInfo).port}`;
  }

  /** The port stays open, or another program could take it. */
  startOutage(): void {
    this.isDown = true;
    for (const socket of this.sockets) socket.destroy();
  }

  endOutage(): void {
    this.isDown = false;
  }

  close(): void {
    this.listener.close();
    this.startOutage();
  }

  private accept(client: Socket): void {
    if (this.isDown) return void client.destroy();
    const server = connect({ host: HOST, port: this.serverPort, noDelay: true });
    this.forward(client, server);
    this.forward(server, client);
  }

  private forward(from: Socket, to: Socket): void {
    this.sockets.add(from);
    from.on('close', () => this.sockets.delete(from));
    from.on('error', () => to.destroy());
    from.pipe(to);
  }
}
