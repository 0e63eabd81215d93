/** A proxy in front of an S3 server. It can inject failures, simulate Glacier, and record requests. */
import { once } from 'node:events';
import { createServer, type IncomingMessage, request, type Server, type ServerResponse } from 'node:http';
import type { AddressInfo } from 'node:net';

const IN_GLACIER = '<Error><Code>InvalidObjectState</Code><Message>It is in Glacier</Message></Error>';

export class S3Proxy {
  isDown = false;
  hasGlacier = false;
  /** Storage classes of the uploaded objects. */
  readonly classes = new Map<string, string>();
  /** Objects whose restore from Glacier was requested. */
  readonly requested = new Set<string>();
  rejections = 0;
  /** Sees each request first. If it returns true, the request is not passed on. */
  intercept: ((request: IncomingMessage, response: ServerResponse) => boolean | Promise<boolean>) | undefined;
  private readonly server: Server;

  private constructor(target: string) {
    this.server = createServer(async (from, to) => {
      if (await this.intercept?.(from, to)) return;
      const { method, headers, url = '' } = from;
      const path = url.split('?')[0];
      const reject = (status: number, text = ''): void => {
        from.resume();
        to.writeHead(status, { 'content-type': 'application/xml' }).end(text);
      };
      if (this.isDown) {
        this.rejections++;
        return reject(503);
      }
      if (method === 'PUT') this.classes.set(path, String(headers['x-amz-storage-class']));
      if (method === 'POST' && url.includes('?restore')) {
        this.requested.add(path);
        return reject(202);
      }
      const isFrozen = this.hasGlacier && this.classes.get(path) === 'GLACIER';
      if (method === 'GET' && isFrozen) return reject(403, IN_GLACIER);
      // The signature covers the Host header, so it is forwarded unchanged.
      const onward = request(target, { method, headers, path: url }, (response) => {
        to.writeHead(response.statusCode!, response.headers);
        response.pipe(to);
      });
      onward.on('error', () => to.destroy());
      from.pipe(onward);
    });
  }

  static async start(target: string): Promise<S3Proxy> {
    const proxy = new S3Proxy(target);
    proxy.server.listen(0, '127.0.0.1');
    await once(proxy.server, 'listening');
    return proxy;
  }

  get url(): string {
    return `http://127.0.0.1:${(this.server.address() as AddressInfo).port}`;
  }

  stop(): void {
    this.server.close();
    this.server.closeAllConnections();
  }
}
