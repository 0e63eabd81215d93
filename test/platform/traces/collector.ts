/** A server that takes traces as a collector does, and records them. */
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';

export interface Received {
  readonly traceId: string;
  readonly spanId: string;
  readonly parentSpanId?: string;
  readonly name: string;
  readonly status: object;
  readonly attributes: Record<string, string>;
  readonly ms: number;
}

type Pair = { readonly key: string; readonly value: Record<string, string> };

const valuesOf = (pairs: readonly Pair[]): Record<string, string> =>
  Object.fromEntries(pairs.map(({ key, value }) => [key, Object.values(value)[0]]));

export class Collector {
  readonly spans: Received[] = [];
  /** Of the last message. */
  resource: Record<string, string> = {};
  headers: NodeJS.Dict<string | string[]> = {};
  messages = 0;
  /** The status of its answers; 0: it never answers. */
  status = 200;
  private readonly server = createServer(async (request, response) => {
    let text = '';
    for await (const part of request.setEncoding('utf8')) text += String(part);
    this.messages++;
    this.headers = { ...request.headers, path: request.url };
    if (this.status === 200) this.take(JSON.parse(text));
    if (this.status !== 0) response.writeHead(this.status).end('{}');
  });

  async listen(): Promise<string> {
    await new Promise<void>((resolve) => this.server.listen(0, '127.0.0.1', resolve));
    return `http://127.0.0.1:${(this.server.address() as AddressInfo).port}`;
  }

  close(): void {
    this.server.closeAllConnections();
    this.server.close();
  }

  private take({ resourceSpans: [{ resource, scopeSpans }] }: any): void {
    this.resource = valuesOf(resource.attributes);
    for (const { startTimeUnixNano: from, endTimeUnixNano: to, ...span } of scopeSpans[0].spans) {
      const ms = Number(BigInt(to) - BigInt(from)) / 1e6;
      this.spans.push({ ...span, attributes: valuesOf(span.attributes), ms });
    }
  }
}
