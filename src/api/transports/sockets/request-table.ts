/**
 * The open requests of a JSON socket, indexed by internal id and by client id. A Map and a Set would work
 * too, but they are rehashed constantly as entries come and go.
 */
import { randomInt } from 'node:crypto';
import type { KeptRequest } from '../../../protocol/json/kept-request.ts';
import type { ClientId } from './json-requests.ts';

const SIZE_MIN = 4;
/** A larger table is released when it is empty. */
const KEPT_SIZE_MAX = 1_024;
/** Random, so that a client can't choose ids that share a bucket. */
const SPREAD = (2 * randomInt(2 ** 31) + 1) | 0;

export class RequestTable {
  size = 0;
  /** Indexed by the low bits of the id. At most half of the cells are in use. */
  private byId = emptyCells(SIZE_MIN);
  /** Hash buckets, each a list linked through `next`. */
  private byClientId = emptyCells(SIZE_MIN);
  /** Client ids that are not small integers. */
  private others: Map<ClientId, KeptRequest> | undefined;
  private lastId = 0;

  /**
   * Assigns an id that none of the last 2^31 requests had, so that a late response cannot match another
   * request.
   */
  add(request: KeptRequest): void {
    if (2 * this.size >= this.byId.length) this.resize(2 * this.byId.length);
    const { byId } = this;
    do this.lastId = (this.lastId + 1) >>> 0;
    while (byId[this.lastId & (byId.length - 1)] !== undefined);
    request.id = this.lastId;
    this.size++;
    this.insert(request);
  }

  has(clientId: ClientId): boolean {
    return this.get(clientId) !== undefined;
  }

  get(clientId: ClientId): KeptRequest | undefined {
    if (!isSmall(clientId)) return this.others?.get(clientId);
    let request = this.byClientId[this.bucketOf(clientId)];
    while (request !== undefined && request.clientId !== clientId) request = request.next;
    return request;
  }

  /** By internal id. */
  find(id: number): KeptRequest | undefined {
    const request = this.byId[id & (this.byId.length - 1)];
    return request?.id === id ? request : undefined;
  }

  /** Returns the request that had this id. */
  remove(id: number): KeptRequest | undefined {
    const at = id & (this.byId.length - 1);
    const request = this.byId[at];
    if (request?.id !== id) return undefined;
    this.byId[at] = undefined;
    if (isSmall(request.clientId)) this.unlink(request, this.bucketOf(request.clientId));
    else this.others!.delete(request.clientId);
    if (--this.size === 0 && this.byId.length > KEPT_SIZE_MAX) this.resize(SIZE_MIN);
    return request;
  }

  /** In no particular order. */
  all(): KeptRequest[] {
    return this.size === 0 ? [] : this.byId.filter((request) => request !== undefined);
  }

  private insert(request: KeptRequest): void {
    const { clientId } = request;
    this.byId[request.id & (this.byId.length - 1)] = request;
    if (!isSmall(clientId)) return void (this.others ??= new Map()).set(clientId, request);
    const bucket = this.bucketOf(clientId);
    request.next = this.byClientId[bucket];
    this.byClientId[bucket] = request;
  }

  private unlink(request: KeptRequest, bucket: number): void {
    let before = this.byClientId[bucket]!;
    if (before === request) return void (this.byClientId[bucket] = request.next);
    while (before.next !== request) before = before.next!;
    before.next = request.next;
  }

  private bucketOf(clientId: number): number {
    return Math.imul(clientId, SPREAD) >>> (Math.clz32(this.byClientId.length) + 1);
  }

  private resize(size: number): void {
    const requests = this.all();
    this.byId = emptyCells(size);
    this.byClientId = emptyCells(size);
    for (const request of requests) this.insert(request);
  }
}

function emptyCells(size: number): (KeptRequest | undefined)[] {
  return Array.from({ length: size }, () => undefined);
}

function isSmall(clientId: ClientId): clientId is number {
  return typeof clientId === 'number' && clientId < 2 ** 31;
}
