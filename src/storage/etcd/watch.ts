/**
 * A watch on a range of keys that reconnects when its connection is lost.
 *
 *   opening ─ created ─► open ─ error, end, silence ─► waiting ─ pause ─► opening (next member)
 *      └──────── history compacted, cancelled by etcd ────────► closed (onReset)
 *
 * After a reconnect the watch continues after the last revision that it
 * delivered, so it neither misses nor duplicates changes. If etcd has compacted
 * that revision, it calls `onReset`, and the caller must read the range again.
 */
import { ShardError } from '../store.ts';
import type { Watch, WatchEvent } from '../store.ts';
import type { Endpoint } from '../../platform/config/urls/address.ts';
import { nextBackoffMs } from '../../platform/backoff.ts';
import type { Address } from './grpc/addresses.ts';
import type { Access } from './grpc/credentials.ts';
import { isStaleToken, neverSent } from './grpc/failure.ts';
import type { Login } from './channel/login.ts';
import { encodeWatch, type WatchResponse } from './grpc/rare-messages.ts';
import { WatchStream } from './watch-stream.ts';

const PAUSE_MS_MIN = 50;
const PAUSE_MS_MAX = 1_000;

export class EtcdWatch implements Watch {
  /**
   * Why the watch is not connected, or why etcd cancelled it. Undefined if nothing has failed since it
   * connected.
   */
  failure: ShardError | undefined;
  private readonly access: Access;
  private readonly login: Login;
  private readonly from: string;
  private readonly to: string;
  private readonly onEvents: (events: readonly WatchEvent[]) => void;
  private readonly onReset: (reason: Error) => void;
  private readonly pick: (tries: number) => number;
  private afterRevision: number;
  private address: Address | undefined;
  /** The number of connection attempts since the watch was last open. */
  private tries = 0;
  private stream: WatchStream | undefined;
  private timer: NodeJS.Timeout | undefined;
  private token = '';
  private pauseMs = 0;
  private closed = false;

  /** @param pick returns the number of the member to use, given the number of attempts so far */
  constructor(
    access: Access,
    login: Login,
    pick: (tries: number) => number,
    range: { from: string; to: string; afterRevision: number },
    onEvents: (events: readonly WatchEvent[]) => void,
    onReset: (reason: Error) => void,
  ) {
    this.access = access;
    this.login = login;
    this.pick = pick;
    this.from = range.from;
    this.to = range.to;
    this.afterRevision = range.afterRevision;
    this.onEvents = onEvents;
    this.onReset = onReset;
    void this.open();
  }

  /**
   * Reconnects if the watch uses this member, which the calls have left. HTTP/2
   * alone would need 8 s to notice.
   */
  addressLost(lost: Address | Endpoint): void {
    const address = this.address;
    if (this.stream === undefined || address?.url !== lost.url || !this.access.addresses.areSeveral) return;
    if ('ip' in lost && lost.ip !== address.ip) return;
    this.tries = 0;
    this.reconnect();
  }

  close(): void {
    this.closed = true;
    this.disconnect();
  }

  /** @param same the member to use again, instead of the next one */
  private async open(same?: Endpoint): Promise<void> {
    const { endpoints, addresses, limits } = this.access;
    const endpoint = same ?? endpoints[this.pick(this.tries) % endpoints.length];
    this.tries++;
    try {
      this.token = await this.login.token();
      const [address] = await addresses.of(endpoint, limits.commitTimeoutMs);
      if (this.closed) return;
      const request = encodeWatch(this.from, this.to, this.afterRevision + 1);
      const stream = new WatchStream(this.access, address, this.token, request, {
        responded: (response) => this.responded(response),
        lost: (reason, isDismissed) => {
          if (this.stream !== stream) return;
          if (isDismissed && this.tries === 0) this.reconnect(endpoint);
          else this.lost(address, reason);
        },
      });
      this.address = address;
      this.stream = stream;
      const late = `the watch was not created within ${limits.callTimeoutMs} ms`;
      this.timer = setTimeout(() => this.lost(address, late), limits.callTimeoutMs);
    } catch (error) {
      // The login or the DNS lookup failed, or a certificate can't be read at the moment.
      this.failure = neverSent((error as Error).message, { cause: error });
      if (!this.closed) this.reconnect();
    }
  }

  private lost(address: Address, reason: string): void {
    this.failure = neverSent(reason, { address: address.label });
    if (!this.login.discardIfStale(this.token, reason)) this.access.addresses.failed(address);
    this.reconnect();
  }

  private responded(response: WatchResponse): void {
    const { canceled, compactRevision, cancelReason } = response;
    if (canceled) {
      if (isStaleToken(cancelReason)) return this.lost(this.address!, cancelReason);
      const reason = compactRevision > 0 ? `history is compacted up to ${compactRevision}` : cancelReason;
      const error = new ShardError('rejected', `${this.access.shard}: watch ended: ${reason}`);
      this.failure = compactRevision > 0 ? undefined : error;
      this.close();
      this.onReset(error);
      return;
    }
    if (response.created) {
      clearTimeout(this.timer);
      this.failure = undefined;
      this.pauseMs = 0;
      this.tries = 0;
    }
    const { events } = response;
    if (events.length === 0) return;
    this.afterRevision = Math.max(this.afterRevision, events[events.length - 1].modRevision);
    this.onEvents(events);
  }

  /** Connects again after a pause. */
  private reconnect(same?: Endpoint): void {
    this.disconnect();
    this.pauseMs = nextBackoffMs(this.pauseMs, PAUSE_MS_MAX, PAUSE_MS_MIN);
    this.timer = setTimeout(() => void this.open(same), this.pauseMs);
  }

  private disconnect(): void {
    clearTimeout(this.timer);
    this.stream?.close();
    this.stream = undefined;
  }
}
