/** The HTTP reads of one command. They fail over between its addresses, but only within one cluster. */
import { Cluster } from '../../client/transport/dialing/cluster.ts';
import { callHttp } from '../../client/transport/http.ts';
import { readJson } from '../../client/transport/reading.ts';
import { rejectionOf } from '../../client/transport/socket.ts';
import { withinRateLimit } from './retries.ts';
import { serversOf, type Service, type ServiceFlags } from './service.ts';

export const TIMEOUT_MS = 10_000;

export class ClusterReader {
  /** The server that has responded last. A request that must not be sent twice goes there, after a read. */
  server: Service;
  private readonly servers: readonly Service[];
  private readonly cluster: Cluster;
  private readonly timeoutMs: number;

  constructor(flags: ServiceFlags, timeoutMs = TIMEOUT_MS) {
    this.servers = serversOf(flags);
    [this.server] = this.servers;
    const urls = this.servers.map(({ url }) => url);
    this.cluster = new Cluster({ now: () => performance.now() }, urls, this.server.clusterId);
    this.timeoutMs = timeoutMs;
  }

  /** Accepts only the cluster that a client would use. */
  readonly read = <T>(path: string): Promise<T> => {
    const servers = [...new Set([this.server, ...this.servers])];
    return readJson<T>(servers, path, this.timeoutMs, undefined, (url, report) => {
      const mismatch = this.cluster.join(url, report);
      if (mismatch === undefined) this.server = servers.find((one) => one.url === url)!;
      return mismatch;
    }).catch((error: unknown) => {
      throw this.cluster.doubt ?? error;
    });
  };

  /** Sends a change once, to the server that has responded last. Returns the body of a response with `expected`. */
  post(path: string, body: object, expected: number): Promise<string> {
    const { server } = this;
    return withinRateLimit(async () => {
      const response = await callHttp(server, path, {
        method: 'POST',
        headers: { 'content-type': 'application/json' },
        body: JSON.stringify(body),
        signal: AbortSignal.timeout(this.timeoutMs),
      });
      if (response.status !== expected) throw rejectionOf(server.url, response);
      return response.text;
    });
  }
}
