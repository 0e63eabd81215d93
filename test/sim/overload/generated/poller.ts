/** Sends GET requests through the production router and handlers of a simulated process. */
import { Authenticator } from '../../../../src/api/identity/auth.ts';
import type { Exchange } from '../../../../src/api/transports/http/exchange.ts';
import type { HttpContext } from '../../../../src/api/transports/http/handlers/ops.ts';
import type { ShardOperations } from '../../../../src/api/transports/http/handlers/shards.ts';
import { Http } from '../../../../src/api/transports/http/http.ts';
import type { HttpRequest, HttpResponse } from '../../../../src/api/transports/listeners/listener.ts';
import type { FrontCore } from '../../../../src/api/wiring/front-core.ts';
import { ActivityRecorder } from '../../../../src/platform/metrics/activity-recorder.ts';
import { activityOf } from '../../../../src/platform/metrics/activity.ts';
import { WorkerCounters } from '../../../../src/platform/metrics/counters.ts';
import type { OnResponse } from './wire.ts';

type Sender = Pick<Exchange, 'identity' | 'remoteEnd'>;

export class Poller {
  private readonly auth = new Authenticator(undefined);
  private readonly http: Http;

  /** The reports that need no other process are empty, because rendering takes no virtual time anyway. */
  constructor(core: FrontCore, context: HttpContext) {
    const { identity, workers, clock } = core.settings;
    const writers = [new WorkerCounters(new SharedArrayBuffer(WorkerCounters.bytes(0)), [])];
    const recorder = new ActivityRecorder(clock, () => activityOf({ writers, shardNames: [] }));
    this.http = new Http({
      ...context,
      auth: this.auth,
      cluster: core.cluster,
      process: identity.id,
      version: identity.version,
      workers: workers?.count ?? 0,
      hosts: undefined,
      audit: undefined,
      gateways: async () => ({ gateways: [] }),
      metrics: async () => '',
      activity: (historyMs) => JSON.stringify({ process: identity.id, ...recorder.report(historyMs) }),
      shardOperations: { status: async () => ({}) } as Partial<ShardOperations> as ShardOperations,
      isDraining: () => false,
      originAllowed: () => false,
      logError: (error) => {
        throw error;
      },
    });
  }

  get({ identity, remoteEnd }: Sender, target: string, onResponse: OnResponse): void {
    const [path, query] = target.split('?');
    const request: HttpRequest = {
      getCaseSensitiveMethod: () => 'GET',
      getUrl: () => path,
      getQuery: () => query,
      getHeader: () => '',
      forEach() {},
    };
    const response: Partial<HttpResponse> = {
      onAborted() {},
      getRemoteAddressAsText: () => new TextEncoder().encode(remoteEnd.address).buffer,
      getRemotePort: () => remoteEnd.port,
      cork: (write) => write(),
      writeStatus: (head) => (isOk = Buffer.from(head).toString('latin1').startsWith('200')),
      tryEnd(body) {
        onResponse(isOk ? 'ok' : (JSON.parse(Buffer.from(body).toString()).code ?? 'unready'));
        return [true, true];
      },
    };
    let isOk = false;
    this.auth.authenticate = () => identity;
    this.http.handle(response as HttpResponse, request);
  }
}
