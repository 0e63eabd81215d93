/**
 * Direct routing: one ordinary connection per URL, of which each call takes the one to its lock's owner. Every server
 * accepts every call, so a wrong choice costs only time.
 *
 *   one connection, as without routing ─its server has sent routes─► one per URL
 *
 * A name keeps its connection while it has an open call or a held lock, so its calls stay in order. Names are counted
 * in buckets of one slot each, because a Map by name would use up much of the gain.
 */
import type { HoldfastError } from './errors.ts';
import { RETURN_PROBE_MS } from './limits.ts';
import * as Op from './protocol/ops.ts';
import { type Routes, SLOTS_PER_PLACE } from './routing/routes.ts';
import type { Timer } from './timers.ts';
import { BackgroundCall, type Call } from './transport/call.ts';
import {
  Connection,
  type ConnectionEvents,
  type ConnectionSettings,
  type Connections,
} from './transport/connection.ts';
import type { Cluster } from './transport/dialing/cluster.ts';
import type { Host } from './transport/host.ts';

const BUCKETS_PER_SLOT = 64;
const BUCKETS = BUCKETS_PER_SLOT * SLOTS_PER_PLACE;

interface Events extends ConnectionEvents {
  /** One entry for each held lock. */
  heldNames(): string[];
}

export class DirectConnections implements Connections {
  readonly cluster: Cluster;
  readonly #host: Host;
  readonly #settings: ConnectionSettings;
  readonly #events: Events;
  /** The first one also has the sessions, and the slots whose owner no URL reaches. */
  readonly #all: Connection[] = [];
  /** Gives each name its slot. Nothing is counted before it is known. */
  #layout: Routes | undefined;
  /** By bucket: its open calls and held locks, and the index of their connection. */
  readonly #counts = new Int32Array(BUCKETS);
  readonly #chosen = new Uint16Array(BUCKETS);
  /** The name that was hashed last, which is usually needed several times in a row. */
  #name = '';
  #slot = 0;
  #bucket = 0;
  /** Runs until the next check is due. */
  #pause: Timer | undefined;
  #hasWarned = false;
  #isClosing = false;

  constructor(host: Host, settings: ConnectionSettings, events: Events) {
    this.#host = host;
    this.#settings = settings;
    this.#events = events;
    this.cluster = this.#add(settings).cluster;
  }

  submit(call: Call, pauseMs?: number): void {
    if (!this.#pause && !this.#isClosing) this.#check();
    const { name, op, params } = call;
    // A lock stops being counted just before its release.
    if (op !== Op.release && this.#locate(name) && this.#counts[this.#bucket] === 0)
      this.#chosen[this.#bucket] = params.sessionId ? 0 : this.#ownerOf(this.#slot);
    this.#of(name).submit(call, pauseMs);
  }

  /** Counts an open call or a held lock. */
  count(name: string, change: number): void {
    if (this.#locate(name)) this.#counts[this.#bucket] += change;
  }

  // A connection ignores the calls of the others.

  resume(call: Call): void {
    for (const one of this.#all) one.resume(call);
  }

  fail(call: Call, error: HoldfastError): void {
    for (const one of this.#all) one.fail(call, error);
  }

  forget(call: Call): boolean {
    return this.#all.some((one) => one.forget(call));
  }

  abandon(...[op, name, ...more]: Parameters<Connection['abandon']>): void {
    this.#of(name).abandon(op, name, ...more);
  }

  timeoutOf(call: Call): HoldfastError {
    return this.#of(call.name).timeoutOf(call);
  }

  flush(): void {
    for (const one of this.#all) one.flush();
  }

  endStandbys(): void {
    for (const one of this.#all) one.endStandbys();
  }

  beginClosing(): void {
    this.#isClosing = true;
    this.#pause?.cancel();
    for (const one of this.#all) one.beginClosing();
  }

  async drain(): Promise<void> {
    await Promise.all(this.#all.map((one) => one.drain()));
  }

  async finish(): Promise<void> {
    await Promise.all(this.#all.map((one) => one.finish()));
  }

  #add(settings: ConnectionSettings): Connection {
    const events = this.#events;
    const connection: Connection = new Connection(this.#host, settings, {
      linked: (link) => {
        if (!link.isRouted) this.#warn(link.url);
        events.linked(link, (name) => this.#of(name) === connection);
      },
      startedOver: () => {
        for (const other of this.#all) other.leaveCluster();
        events.startedOver();
      },
      event: (response) => events.event(response),
      // A saturated process can take seconds to connect, and an idle connection would give up sooner.
      isNeeded: () => events.isNeeded() || (!connection.isBusy && this.#all.some((one) => one.isBusy)),
      count: (name, change) => this.count(name, change),
    });
    this.#all.push(connection);
    return connection;
  }

  /** Only calls cause a check, so an idle client stays silent. */
  #check(): void {
    const [first] = this.#all;
    const link = this.#all.find((one) => one.healthyLink?.routes)?.healthyLink;
    if (!link?.routes) return;
    if (!this.#layout) {
      first.prefer(link.url);
      const settings = { ...this.#settings, cluster: this.cluster };
      for (const url of new Set(settings.urls)) if (url !== link.url) this.#add(settings).prefer(url);
    }
    if (!this.#layout?.hashesLike(link.routes)) this.#recount(link.routes);
    // A connection without calls would neither dial, nor return to its server, nor notice that it is dead.
    const giveUpAt = this.#host.now() + RETURN_PROBE_MS;
    for (const one of this.#all) one.submit(new BackgroundCall(Op.ping, '', '', giveUpAt));
    this.#pause = this.#host.after(RETURN_PROBE_MS, () => (this.#pause = undefined));
    this.#pause.unref?.();
  }

  /** For the first routes, and for those of another cluster or with a new place. */
  #recount(layout: Routes): void {
    const open = this.#all.flatMap((one) => one.openCalls().map(({ name }) => name));
    const names = [...open, ...this.#events.heldNames()];
    const chosen = names.map((name) => this.#all.indexOf(this.#of(name)));
    this.#layout = layout;
    this.#name = '';
    this.#counts.fill(0);
    for (const [i, name] of names.entries()) {
      if (!this.#locate(name)) continue;
      this.#counts[this.#bucket]++;
      this.#chosen[this.#bucket] = chosen[i];
    }
  }

  #of(name: string): Connection {
    return this.#all[this.#locate(name) ? this.#chosen[this.#bucket] : 0];
  }

  #ownerOf(slot: number): number {
    const all = this.#all;
    let healthy = 0;
    for (let i = all.length - 1; i >= 0; i--) {
      const link = all[i].healthyLink;
      // A connection that has failed over will return, and would then send its open calls again.
      if (link?.routes?.owns(slot) && all[i].isAtPreferred) return i;
      if (link) healthy = i;
    }
    return healthy;
  }

  /** Sets the slot and the bucket. Returns false if the name has none. */
  #locate(name: string): boolean {
    if (!this.#layout || name === '') return false;
    if (name === this.#name) return true;
    let sum = 0;
    for (let i = 0; i < name.length; i++) sum = (11 * sum + name.charCodeAt(i)) & (BUCKETS_PER_SLOT - 1);
    this.#name = name;
    this.#slot = this.#layout.slotOf(name);
    this.#bucket = (this.#slot * BUCKETS_PER_SLOT + sum) % BUCKETS;
    return true;
  }

  #warn(url: string): void {
    if (this.#hasWarned) return;
    this.#hasWarned = true;
    this.#host.warn?.(
      `${url} offers no direct routing, so it forwards requests as usual. Direct routing needs owners, ` +
        'not gateways, with --direct-routing, and with API keys the right route.',
    );
  }
}
