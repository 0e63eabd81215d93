/**
 * The earlier links of a connection. The last one stays open until its successor has queued its waits. Any stays open
 * while a renewal that it has sent is open: on a slow service the oldest copy succeeds first, and its link then gets
 * the claim's events until a newer copy arrives.
 */
import { LATE_RENEWAL_MS, OVERLAP_MS } from '../limits.ts';
import type { Timer } from '../timers.ts';
import type { Call } from './call.ts';
import type { OpenCalls } from './calls/open-calls.ts';
import type { Host } from './host.ts';
import { isRenewal } from './leaving.ts';
import type { Link } from './link.ts';

interface Replaced {
  /** When it sent the renewals that had no response yet. */
  readonly sentAt: Map<Call, number>;
  readonly giveUpAt: number;
  timer?: Timer;
}

export class ReplacedLinks {
  readonly #host: Host;
  readonly #open: OpenCalls;
  readonly #areWaitsMoving: () => boolean;
  readonly #links = new Map<Link, Replaced>();
  #last: Link | undefined;

  constructor(host: Host, open: OpenCalls, areWaitsMoving: () => boolean) {
    this.#host = host;
    this.#open = open;
    this.#areWaitsMoving = areWaitsMoving;
  }

  has(link: Link): boolean {
    return this.#links.has(link);
  }

  /** Call this before a new link sends the open calls. `link` is the one in use, if there is one. */
  replace(link: Link | undefined): void {
    this.#last = link;
    for (const [earlier, replaced] of this.#links) if (!this.#owesRenewal(replaced)) this.#close(earlier);
    if (link === undefined) return;
    const renewals = this.#open.active().filter((call) => isRenewal(call) && call.silentMs !== undefined);
    const sentAt = new Map(renewals.map((call) => [call, call.sentAt]));
    const replaced = { sentAt, giveUpAt: this.#host.now() + LATE_RENEWAL_MS };
    this.#links.set(link, replaced);
    this.#keep(link, replaced);
  }

  /** If the call is a renewal whose response the link owes, returns when the link sent it. */
  succeeded(link: Link, call: Call): number | undefined {
    for (const [one, { sentAt }] of this.#links) {
      if (one === link) return sentAt.get(call);
      // The success of a still older copy would put the deadline back.
      sentAt.delete(call);
    }
    return undefined;
  }

  closeAll(): void {
    for (const link of this.#links.keys()) this.#close(link);
  }

  #keep(link: Link, replaced: Replaced): void {
    replaced.timer = this.#host.after(OVERLAP_MS, () => {
      const hasWaits = link === this.#last && link.reportsQueued && this.#areWaitsMoving();
      if (hasWaits || this.#owesRenewal(replaced)) this.#keep(link, replaced);
      else this.#close(link);
    });
  }

  #owesRenewal({ sentAt, giveUpAt }: Replaced): boolean {
    return this.#host.now() < giveUpAt && [...sentAt.keys()].some((call) => this.#open.has(call));
  }

  #close(link: Link): void {
    this.#links.get(link)?.timer?.cancel();
    this.#links.delete(link);
    link.close();
  }
}
