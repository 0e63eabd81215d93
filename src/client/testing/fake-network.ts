/**
 * Connects one client to the in-memory service. An outage is a network partition: links stay open but
 * silent, and what they carry is delivered when the outage ends.
 */
import { Queue } from '../collections/heap.ts';
import { Multimap } from '../collections/multimap.ts';
import * as Op from '../protocol/ops.ts';
import { DECODER, ENCODER } from '../protocol/utf8.ts';
import { NO_REQUEST, QUEUED } from '../protocol/wire.ts';
import { type Call, sentOwnerOf } from '../transport/call.ts';
import { responseOf } from '../transport/http.ts';
import type { Link, LinkEvents } from '../transport/link.ts';
import { Silence } from '../transport/silence.ts';
import type { MemoryService } from './memory-service.ts';
import { type MemoryResponse, rejection, type Respond } from './messages.ts';
import type { Scheduler } from './scheduler.ts';
import { problemOf } from './validation.ts';

export class FakeNetwork {
  readonly service: MemoryService;
  readonly scheduler: Scheduler;
  readonly links = new Set<FakeLink>();
  /** The lock names of claims that have a `maxHoldMs`, by token. */
  readonly limitedClaims = new Map<string, string>();
  #isDown = false;
  /** The latest link's callbacks. Lock events reach the client through them even after the link closes. */
  #events: LinkEvents | undefined;

  constructor(service: MemoryService, scheduler: Scheduler) {
    this.service = service;
    this.scheduler = scheduler;
  }

  get isDown(): boolean {
    return this.#isDown;
  }

  set isDown(isDown: boolean) {
    this.#isDown = isDown;
    for (const link of this.links) link.carry();
  }

  /** Whether the passing of time alone can bring the client a result or a loss. */
  get dependsOnTime(): boolean {
    if (this.#isDown || [...this.links].some((link) => link.isWaiting)) return true;
    for (const [token, name] of this.limitedClaims) {
      if (this.service.lock(name).claimOf(token)) return true;
      this.limitedClaims.delete(token);
    }
    return false;
  }

  open(url: string, events: LinkEvents): Link {
    this.#events = events;
    return new FakeLink(this, url, events);
  }

  /** Passes a response or event to the client at once, even during an outage. */
  deliver(id: number, response: MemoryResponse, events = this.#events): void {
    const receivedAt = this.scheduler.now();
    events?.responded(id, Object.assign(responseOf(response.status, response), { receivedAt }));
  }
}

/** UTF-8 replaces lone surrogates. */
function asReceived(text: string): string {
  return DECODER.decode(ENCODER.encode(text));
}

interface Packet {
  /** Only a request has it. */
  readonly call: Call | undefined;
  readonly arrive: () => void;
}

class FakeLink implements Link {
  readonly url: string;
  readonly cluster = '0'.repeat(16);
  readonly restore = 0;
  readonly #network: FakeNetwork;
  readonly #events: LinkEvents;
  /** What is in transit in either direction, oldest first. */
  #packets = new Queue<Packet>();
  readonly #requests = new Multimap<Call | undefined, Packet>();
  /** The functions that withdraw open waits and watches, by request id. */
  readonly #withdrawals = new Map<number, () => void>();
  readonly #silence = new Silence();

  constructor(network: FakeNetwork, url: string, events: LinkEvents) {
    this.url = url;
    this.#network = network;
    this.#events = events;
    network.links.add(this);
    this.#post(() => events.opened(this));
  }

  get isWaiting(): boolean {
    return this.#withdrawals.size > 0;
  }

  send(calls: readonly Call[]): void {
    for (const call of calls) {
      const { id } = call;
      this.#post(() => this.#serve(id, call), call);
    }
  }

  forget(call: Call): void {
    for (const packet of this.#requests.get(call)) this.#remove(packet);
    this.#withdrawals.get(call.id)?.();
    this.#withdrawals.delete(call.id);
  }

  check(isExpecting: boolean): boolean {
    return this.#silence.check(isExpecting && this.#network.isDown, () => {});
  }

  keepProcess(): void {}

  close(): void {
    this.#network.links.delete(this);
    this.#packets = new Queue();
    // From the end of the queues, so that one withdrawal does not grant a later wait of this link.
    for (const withdraw of [...this.#withdrawals.values()].reverse()) withdraw();
    this.#withdrawals.clear();
  }

  /** Delivers the packets, unless there is an outage. */
  carry(): void {
    for (let count = this.#packets.size; count > 0; count--) this.#carryOne();
  }

  #carryOne(): void {
    this.#network.scheduler.soon(() => {
      const packet = this.#packets.first;
      if (!packet || this.#network.isDown) return;
      this.#remove(packet);
      packet.arrive();
    });
  }

  #remove(packet: Packet): void {
    this.#packets.delete(packet);
    this.#requests.delete(packet.call, packet);
  }

  #post(arrive: () => void, call?: Call): void {
    if (!this.#network.links.has(this)) return;
    const packet = { call, arrive };
    this.#packets.set(packet);
    if (call) this.#requests.add(call, packet);
    this.#carryOne();
  }

  readonly #listener: Respond = (event) => this.#post(() => this.#network.deliver(NO_REQUEST, event));

  #serve(id: number, call: Call & { readonly maxHoldMs?: number }): void {
    const { op, token, ttlMs, waitMs, maxHoldMs = Infinity } = call;
    const name = asReceived(call.name);
    const params = { ...call.params, owner: asReceived(sentOwnerOf(call)) };
    const request = { op, name, token, ttlMs, waitMs, params, listener: this.#listener };
    const respond: Respond = (response) => {
      if (response.status >= 200) this.#withdrawals.delete(id);
      this.#post(() => this.#network.deliver(id, response, this.#events));
    };
    const detail = problemOf(request);
    if (detail) return respond(rejection('bad_request', { detail }));
    if (maxHoldMs < Infinity) this.#network.limitedClaims.set(token, name);
    const withdraw = this.#network.service.handle(request, respond);
    if (withdraw) this.#withdrawals.set(id, withdraw);
    if (withdraw && op === Op.acquire) respond({ status: QUEUED });
  }
}
