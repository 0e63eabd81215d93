/** A TCP balancer that knows nothing of the load, like a Kubernetes Service: each connection goes to the next port. */
import { once } from 'node:events';
import { type AddressInfo, connect, createServer, type Socket } from 'node:net';

export class TcpBalancer {
  ports: readonly number[] = [];
  accepted = 0;
  /** The port of each open connection. */
  private readonly open = new Map<Socket, number>();
  private readonly server = createServer({ noDelay: true }, (near) => this.join(near));

  static async start(ports: readonly number[]): Promise<TcpBalancer> {
    const balancer = Object.assign(new TcpBalancer(), { ports });
    await once(balancer.server.listen(0, '127.0.0.1'), 'listening');
    return balancer;
  }

  get url(): string {
    return `http://127.0.0.1:${(this.server.address() as AddressInfo).port}`;
  }

  /** The open connections to each port. */
  get counts(): number[] {
    return this.ports.map((port) => [...this.open.values()].filter((one) => one === port).length);
  }

  stop(): void {
    this.server.close();
    for (const socket of this.open.keys()) socket.destroy();
  }

  private join(near: Socket): void {
    const port = this.ports[this.accepted++ % this.ports.length];
    const far = connect({ host: '127.0.0.1', port, noDelay: true });
    this.open.set(near, port);
    near.pipe(far).pipe(near);
    for (const socket of [near, far]) socket.on('error', () => near.destroy());
    near.on('close', () => {
      this.open.delete(near);
      far.destroy();
    });
  }
}
