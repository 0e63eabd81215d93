/**
 * A loopback port that passes connections on to the server. An outage cuts the open ones, and lets no new one through.
 *
 * A WebSocket's handshake is held back instead of cut. Clients keep such an attempt open, so they are back as soon
 * as the outage ends. After failed attempts they would pause for up to 5 s, and fail the test's next call.
 */
import { once } from 'node:events';
import { type AddressInfo, connect, createServer, type Socket } from 'node:net';

const HOST = '127.0.0.1';
const HANDSHAKE = 'GET /v1/ws';

export class Relay {
  private readonly listener = createServer({ noDelay: true }, (client) => this.accept(client));
  /** All open sockets, to clients and to the server. */
  private readonly sockets = new Set<Socket>();
  /** Both sockets of each connection that has reached the server. */
  private readonly passed = new WeakSet<Socket>();
  /** Empty unless `isDown`. */
  private readonly handshakes: Socket[] = [];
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
    for (const client of this.handshakes.splice(0)) if (!client.destroyed) this.pass(client);
  }

  /** Resolves once the connections that have reached the server are closed. */
  async cutPassed(): Promise<void> {
    const cut = [...this.sockets].filter((socket) => this.passed.has(socket));
    await Promise.all(cut.map((socket) => new Promise((closed) => socket.destroy().on('close', closed))));
  }

  close(): void {
    this.listener.close();
    this.startOutage();
  }

  private accept(client: Socket): void {
    this.track(client);
    client.once('data', (bytes: Buffer) => {
      client.pause().unshift(bytes);
      if (!this.isDown) this.pass(client);
      else if (bytes.toString('latin1').startsWith(HANDSHAKE)) this.handshakes.push(client);
      else client.destroy();
    });
  }

  private pass(client: Socket): void {
    const server = connect({ host: HOST, port: this.serverPort, noDelay: true });
    this.track(server);
    this.passed.add(client).add(server);
    client.on('error', () => server.destroy());
    server.on('error', () => client.destroy());
    client.pipe(server).pipe(client);
  }

  private track(socket: Socket): void {
    this.sockets.add(socket);
    socket.on('close', () => this.sockets.delete(socket));
    // Clients reset the connections that they give up.
    socket.on('error', () => {});
  }
}
