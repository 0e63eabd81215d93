/** A fake OpenTelemetry collector that records the spans it receives. */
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

type Pair = { readonly key: string; readonly value: Record<string, string | number> };

const valuesOf = (pairs: readonly Pair[]): Record<string, string> =>
  Object.fromEntries(pairs.map(({ key, value }) => [key, String(Object.values(value)[0])]));

export class Collector {
  readonly spans: Received[] = [];
  /** The resource and headers of the last export. */
  resource: Record<string, string> = {};
  headers: NodeJS.Dict<string | string[]> = {};
  messages = 0;
  /** The status that it responds with. With 0 it never responds. */
  status = 200;
  private readonly server = createServer(async (request, response) => {
    let text = '';
    for await (const part of request.setEncoding('utf8')) text += String(part);
    this.messages++;
    this.headers = { ...request.headers, path: request.url };
    if (this.status === 200) this.record(JSON.parse(text));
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

  private record({ resourceSpans: [{ resource, scopeSpans }] }: any): void {
    this.resource = valuesOf(resource.attributes);
    for (const { startTimeUnixNano: from, endTimeUnixNano: to, ...span } of scopeSpans[0].spans) {
      const ms = Number(BigInt(to) - BigInt(from)) / 1e6;
      this.spans.push({ ...span, attributes: valuesOf(span.attributes), ms });
    }
  }
}
