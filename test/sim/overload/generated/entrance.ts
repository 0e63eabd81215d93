/** Puts the production gate, WebSocket protocols and HTTP handlers in front of a simulated process. */
import { Gate } from '../../../../src/api/admission/gate.ts';
import { ALL_GRANTS, Identity } from '../../../../src/api/identity/identity.ts';
import { Rejections } from '../../../../src/api/identity/rejections.ts';
import { TokenBucket } from '../../../../src/api/identity/token-bucket.ts';
import { Failures } from '../../../../src/api/transports/failures.ts';
import type { Exchange } from '../../../../src/api/transports/http/exchange.ts';
import { submitBatch } from '../../../../src/api/transports/http/handlers/batch.ts';
import { cancelWaitHandler } from '../../../../src/api/transports/http/handlers/cancel-wait.ts';
import { submitListing } from '../../../../src/api/transports/http/handlers/listing.ts';
import { type HttpContext, OneRequest, submitOne } from '../../../../src/api/transports/http/handlers/ops.ts';
import { SendResult, type WebSocket } from '../../../../src/api/transports/listeners/listener.ts';
import { BinarySocket } from '../../../../src/api/transports/sockets/binary-socket.ts';
import { JsonSocket } from '../../../../src/api/transports/sockets/json-socket.ts';
import { HeldConfirmations } from '../../../../src/api/transports/sockets/held-confirmations.ts';
import { SilentWaiters } from '../../../../src/api/transports/sockets/silent-waiters.ts';
import type { SocketContext } from '../../../../src/api/transports/sockets/socket-context.ts';
import { Backlog, SocketWriter } from '../../../../src/api/transports/sockets/socket-writer.ts';
import type { FrontCore } from '../../../../src/api/wiring/front-core.ts';
import type { Rate } from '../../../../src/platform/config/access/allowances.ts';
import { LIMITS } from '../../../../src/platform/limits.ts';
import { needsLockToken } from '../../../../src/protocol/field-checks.ts';
import type { Fields } from '../../../../src/protocol/json/fields.ts';
import { KeyedTokens } from '../../../../src/protocol/keyed-token.ts';
import { SUBPROTOCOLS } from '../../../../src/protocol/subprotocols.ts';
import type { FloodTransport } from './kinds.ts';
import { Poller } from './poller.ts';
import { isPolled, pathOf } from './routes.ts';
import { type Call, fitsBatch, kindOf, type Request, SocketCalls, type Wire } from './wire.ts';

export interface Caller {
  readonly transport: FloodTransport;
  /** Empty without keys. */
  readonly principal: string;
  readonly address: string;
  readonly rate: Rate | undefined;
}

const NO_ADDRESS = new Uint8Array(0);

export class Entrance {
  private readonly context: SocketContext & HttpContext;
  private readonly cancelWait: ReturnType<typeof cancelWaitHandler>;
  private readonly poller: Poller;
  private ports = 0;

  constructor(core: FrontCore) {
    const { connections, routing, coordinators, staleRequests, overload } = core;
    const { clock, requestTimeoutMs, log } = core.settings;
    const gate = new Gate({
      overload,
      connections,
      quotas: core.socketQuotas,
      rejections: new Rejections(),
      restriction: () => core.restriction ?? core.health.cutOff,
      isDraining: () => false,
      unready: () => undefined,
    });
    this.context = {
      ...{ connections, routing, coordinators, staleRequests, clock, requestTimeoutMs, gate },
      ...{
        clusterId: '',
        restore: () => 0,
        storage: () => 'etcd',
        region: undefined,
        offersEarlyReleases: true,
        load: () => 0,
        traces: undefined,
      },
      shedReport: overload.report,
      silentWaiters: new SilentWaiters(log),
      confirmations: new HeldConfirmations(clock),
      keyedTokens: new KeyedTokens(new Uint8Array(32)),
      failures: new Failures(log),
    };
    this.cancelWait = cancelWaitHandler(this.context);
    this.poller = new Poller(core, this.context);
  }

  connect({ transport, principal, address, rate }: Caller, onClose: () => void): Wire {
    const identity = new Identity({ ...ALL_GRANTS, principal }, { rate: new TokenBucket(rate) });
    if (transport === 'http' || transport === 'single')
      return this.overHttp(
        identity,
        { address, port: ++this.ports },
        transport === 'http' ? fitsBatch : () => false,
      );
    const calls = new SocketCalls(transport === 'binary');
    const close = (): void => (socket.closed(), calls.closed(), onClose());
    const send = (frame: Uint8Array): number => (calls.received(Buffer.from(frame)), SendResult.sent);
    const ws: Partial<WebSocket<unknown>> = { send, cork: (run) => run(), ping() {}, end: close, close };
    const socket = new (calls.isBinary ? BinarySocket : JsonSocket)(
      this.context,
      new SocketWriter(ws as WebSocket<unknown>, new Backlog()),
      identity,
      NO_ADDRESS,
      '',
      SUBPROTOCOLS.get(calls.isBinary ? 'holdfast.v1.bin' : 'holdfast.v1.json')!,
      this.context.gate.overload.flows.ofSocket({ principal, address, connection: '' }),
    );
    const shutDown = socket.shutDown.bind(socket);
    socket.shutDown = () => ((calls.isClosing = true), shutDown());
    return (some) => socket.message(calls.frameOf(some).buffer, calls.isBinary);
  }

  private overHttp(
    identity: Identity,
    remoteEnd: Exchange['remoteEnd'],
    isBatched: (call: Call) => boolean,
  ): Wire {
    return (calls) => {
      const items = calls.filter(isBatched);
      if (items.length > 0) {
        const body = Buffer.from(JSON.stringify({ ops: items.map(([one]) => one) }));
        submitBatch(this.context, exchangeOf(identity, remoteEnd, items), body);
      }
      for (const call of calls.filter((one) => !isBatched(one))) {
        const [{ op, name }, onResponse] = call;
        if (isPolled(op)) this.poller.get({ identity, remoteEnd }, pathOf(op, name!), onResponse);
        else this.submitAlone(exchangeOf(identity, remoteEnd, [call]), call[0]);
      }
    };
  }

  private submitAlone(exchange: Exchange, request: Request): void {
    const { context } = this;
    const { op, name, ...fields } = request;
    if (op === 'list') {
      const query = { limit: LIMITS.listLimitDefault, ...fields };
      const { listings } = context.gate;
      listings.submit(exchange, () => submitListing(context, exchange, 'locks', query, listings));
    } else if (op === 'wait.cancel') {
      exchange.readBody = (_, take) => take(fields);
      this.cancelWait(exchange, name!);
    } else submitOne(context, exchange, ...partsOf(request));
  }
}

/** What the path, the query and the headers of a single request say, and its body. */
function partsOf({ op, name, reason, ...fields }: Request): [OneRequest, Fields] {
  const request = new OneRequest(kindOf({ op }));
  const { lockToken = '', sessionId = '', ...others } = fields;
  request.name = name;
  if (reason !== undefined) request.force = { force: 'true', reason };
  if (op === 'job.get') request.page = { limit: 10, before: 0 };
  if (needsLockToken(request.kind)) request.lockToken = lockToken;
  else if (name === undefined && op !== 'session.open') request.session = { id: sessionId, pointer: '' };
  else return [request, fields];
  return [request, others];
}

function exchangeOf(identity: Identity, remoteEnd: Exchange['remoteEnd'], calls: readonly Call[]): Exchange {
  const end = (outcomeOf: (i: number) => string): void => {
    calls.forEach(([, onResponse], i) => onResponse(outcomeOf(i)));
    exchange.onOver?.(undefined);
  };
  const respond = (outcome: string): void => end(() => outcome);
  const exchange: Partial<Exchange> = {
    ...{ identity, remoteEnd, recordedAddress: NO_ADDRESS, path: '', query: '', problems: [], waiting: true },
    guard: (step) => step(),
    fieldsOf: (body) => JSON.parse(body.toString()) as Fields,
    failed: () => '',
    fault: respond,
    sendProblem: respond,
    reject: ({ code }) => respond(code),
    rateLimited: () => respond('rate_limited'),
    malformed: () => respond('bad_request'),
    empty: () => respond('ok'),
    encodedJson: () => respond('ok'),
    json(_status, body) {
      const { results } = JSON.parse(body) as { results?: { code?: string }[] };
      end((i) => results?.[i].code ?? 'ok');
    },
  };
  return exchange as Exchange;
}
