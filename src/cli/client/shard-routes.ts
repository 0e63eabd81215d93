/** The requests of one `holdfast shards` command. Any process of the cluster will do. */
import { callHttp } from '../../client/transport/http.ts';
import { jsonOf } from '../../client/transport/socket.ts';
import type { ShardsStatus } from '../../protocol/responses.ts';
import { CommandError } from '../exit.ts';
import { ClusterReader } from './cluster-reader.ts';
import { withinRateLimit } from './retries.ts';
import { exitCodeFor, type ServiceFlags } from './service.ts';

const CHANGED_ADVICE = 'look at holdfast shards status, and run holdfast shards plan before the next apply';
/** A survey of large shards takes much longer than other requests. */
const RESPONSE_MS_MAX = 300_000;

export class ShardRoutes {
  private readonly reader: ClusterReader;

  constructor(flags: ServiceFlags) {
    this.reader = new ClusterReader(flags);
  }

  /** A process responds from its memory, even while shards are down. */
  briefStatus(): Promise<ShardsStatus> {
    return withinRateLimit(() => this.reader.read('/v1/shards?brief=true'));
  }

  status(): Promise<ShardsStatus> {
    return this.sendOnce('', {});
  }

  post<T>(call: string, body: object): Promise<T> {
    const headers = { 'content-type': 'application/json' };
    return this.sendOnce(`/${call}`, { method: 'POST', headers, body: JSON.stringify(body) });
  }

  /** A brief read finds a process that responds. The request itself is not retried: a second undo would redo. */
  private async sendOnce<T>(path: string, request: RequestInit): Promise<T> {
    await this.briefStatus();
    const signal = AbortSignal.timeout(RESPONSE_MS_MAX);
    const { status, text } = await callHttp(this.reader.server, `/v1/shards${path}`, { ...request, signal });
    if (status >= 200 && status < 300) return JSON.parse(text) as T;
    // A proxy's response has no such fields.
    const { code = `http_${status}`, detail = text.slice(0, 200) } = jsonOf(text) ?? {};
    const advice =
      code === 'shards_changed' && (path === '/plan' || path === '/apply') ? `: ${CHANGED_ADVICE}` : '';
    throw new CommandError(exitCodeFor(code), detail + advice, { cause: { code } });
  }
}
