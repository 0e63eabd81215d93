/**
 * The links to all other processes. Routing sends an op to the process whose term
 * owns the op's slot.
 *
 * A process that leaves the list may still respond to forwards in flight, so its link is retired but
 * kept open until they complete. If the process returns with another address, it gets a new link.
 */
import type { Forwarder } from '../routing/forwarding/forwarder.ts';
import type { TermInfo } from '../../worker/channel/messages.ts';
import type { Op } from '../../platform/op.ts';
import type { LinkBacklog } from './backlog.ts';
import { type LinkSettings, type LinkState, type PeerAddress, PeerLink } from './link.ts';

/** The state of a link, as `/v1/cluster` shows it. */
export interface PeerReport {
  readonly process: string;
  readonly address: string;
  readonly state: LinkState;
  /** Why the link is not up; '' if nothing is wrong. */
  readonly detail: string;
  /** Forwards without a final response. */
  readonly open: number;
}

/** What the link to a process shows about the health of that process. */
export type PeerContact = Readonly<
  Pick<PeerLink, 'process' | 'address' | 'state' | 'detail' | 'heardAt' | 'pongDueAt' | 'vacated' | 'report'>
>;

export class Peers implements Forwarder {
  /** Called when a peer turns out to have left its address, so that its eviction needn't wait for a sweep. */
  onVacated: () => void = () => {};
  /** By process, for the links that accept forwards. */
  readonly backlogs = new Map<string, LinkBacklog>();
  private readonly settings: LinkSettings;
  private readonly links = new Map<string, PeerLink>();
  /** Links that accept no more forwards and are waiting for their last responses. */
  private retired: PeerLink[] = [];
  private wanted: Uint16Array = new Uint16Array(0);

  constructor(settings: LinkSettings) {
    this.settings = settings;
  }

  /** Call with the list of all live processes whenever it changes. The list may include this process. */
  update(processes: readonly PeerAddress[]): void {
    const wanted = new Map(processes.map((process) => [process.id, process]));
    wanted.delete(this.settings.identity.process);
    for (const [process, link] of this.links) {
      if (wanted.get(process)?.address === link.address) continue;
      this.links.delete(process);
      this.backlogs.delete(process);
      this.retired.push(link);
      link.retire();
    }
    for (const [process, peer] of wanted) {
      if (this.links.has(process)) continue;
      const link = this.linkTo(peer);
      link.setWantedSlots(this.wanted);
      this.links.set(process, link);
      this.backlogs.set(process, link.backlog);
    }
    this.forgetClosed();
  }

  forward(term: TermInfo, op: Op): 'taken' | 'noLink' | 'full' {
    return this.links.get(term.process)?.forward(term.id, op) ?? 'noLink';
  }

  abandon(process: string, slots: ReadonlySet<number>): void {
    for (const link of [...this.links.values(), ...this.retired]) {
      if (link.process === process) link.abandon(slots);
    }
  }

  endWaitsAndWatches(process: string, slots: ReadonlySet<number>): void {
    for (const link of [...this.links.values(), ...this.retired]) {
      if (link.process === process) link.endWaitsAndWatches(slots);
    }
  }

  /**
   * Sends all peers the slots that this process's requests are waiting for. A peer that takes over such
   * slots recovers them first.
   *
   * @param slots in ascending order; the caller must not change them afterwards
   */
  setWantedSlots(slots: Uint16Array): void {
    this.wanted = slots;
    for (const link of this.links.values()) link.setWantedSlots(slots);
  }

  /**
   * Reconnects, sends pings and abandons overdue forwards. Called several times per second.
   *
   * @param stalledMs for how long this process has stalled since the last sweep, which is no peer's silence
   */
  sweep(now: number, stalledMs = 0): void {
    for (const link of this.links.values()) link.sweep(now, stalledMs);
    for (const link of this.retired) link.sweep(now, stalledMs);
    this.forgetClosed();
  }

  report(): PeerReport[] {
    return [...this.links.values()].map(({ process, address, state, detail, open }) => {
      return { process, address, state, detail, open };
    });
  }

  /** Returns copies, so that whoever remembers a dead process doesn't keep its link's buffers. */
  contacts(): PeerContact[] {
    return [...this.links.values()].map((link) => {
      const { process, address, state, detail, heardAt, pongDueAt, vacated, report } = link;
      return { process, address, state, detail, heardAt, pongDueAt, vacated, report };
    });
  }

  /** Closes all links and abandons the forwards in flight. */
  close(): void {
    for (const link of [...this.links.values(), ...this.retired]) link.close();
    this.links.clear();
    this.backlogs.clear();
    this.retired = [];
  }

  /** Reuses the retired link if the process was away only briefly. */
  private linkTo(peer: PeerAddress): PeerLink {
    const known = this.retired.find((link) => link.process === peer.id && link.address === peer.address);
    if (known === undefined || !known.resume())
      return new PeerLink(this.settings, peer, () => this.onVacated());
    this.retired = this.retired.filter((link) => link !== known);
    return known;
  }

  private forgetClosed(): void {
    if (this.retired.length > 0) this.retired = this.retired.filter((link) => link.state !== 'closed');
  }
}
