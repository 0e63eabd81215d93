/**
 * Collects evidence from the links that another process has died or is frozen. Worker 0 acts on it
 * (worker/takeover/eviction.ts).
 *
 *   heard ─ nothing arrives for silenceMs ────────► silent ─┐
 *     ▲ │                                                   ▼
 *     │ └─ it has no link here, and no longer has its address ─► gone
 *     └───────────────── any message from it ◄── silent, gone
 *
 * A process stays a suspect until a message from it arrives, even if its terms end and it begins new
 * ones. Workers act once on each suspicion, so a process that is alive but unreachable is not evicted
 * over and over.
 */
import type { PeerContact } from '../../cluster/peers/peers.ts';
import { failureTimes } from '../../platform/failure-times.ts';
import { LIMITS } from '../../platform/limits.ts';
import type { EvictionCause } from '../../platform/metrics/counters.ts';

/**
 * The most that the time between two updates counts as silence. A stalled process receives nothing, which
 * says nothing about the others.
 */
const STEP_MS_MAX = 150;

/** The links that other processes have opened to this one. */
interface InboundLinks {
  heardSince(since: number): readonly string[];
}

/** What the term records of this process say. */
interface OwnProcess {
  readonly address: string;
  readonly failureTimeoutMs?: number;
}

export class Suspects {
  private readonly own: OwnProcess;
  private readonly onChange: (suspects: ReadonlyMap<string, EvictionCause>) => void;
  /** By process id, oldest first. */
  private readonly suspects = new Map<string, EvictionCause>();
  private silentMs = new Map<string, number>();
  private updatedAt = -Infinity;

  constructor(own: OwnProcess, onChange: (suspects: ReadonlyMap<string, EvictionCause>) => void) {
    this.own = own;
    this.onChange = onChange;
  }

  /**
   * Call this several times per second.
   * @param contacts one for each other process with a living term
   */
  update(contacts: readonly PeerContact[], inbound: InboundLinks, now: number): void {
    const { suspects, updatedAt } = this;
    const stepMs = Math.min(now - updatedAt, STEP_MS_MAX);
    const justHeard = inbound.heardSince(updatedAt);
    const linked = inbound.heardSince(now - LIMITS.peerSilenceMs);
    const silentMs = new Map<string, number>();
    const { silenceMs } = failureTimes(this.own.failureTimeoutMs);
    let hasChanged = false;
    for (const contact of contacts) {
      const { process } = contact;
      const isHeard = contact.heardAt > updatedAt || justHeard.includes(process);
      // A barred link can't carry any message, so its silence means nothing.
      const ms = isHeard || contact.isBarred ? 0 : (this.silentMs.get(process) ?? -stepMs) + stepMs;
      silentMs.set(process, ms);
      const before = suspects.get(process);
      const cause = nextCause(isHeard ? undefined : before, this.goneCause(contact, linked), ms >= silenceMs);
      if (cause === before) continue;
      hasChanged = true;
      if (cause === undefined) suspects.delete(process);
      else suspects.set(process, cause);
    }
    this.silentMs = silentMs;
    this.updatedAt = now;
    if (!hasChanged) return;
    this.forgetOldest();
    this.onChange(new Map(suspects));
  }

  private goneCause(contact: PeerContact, linked: readonly string[]): EvictionCause | undefined {
    if (linked.includes(contact.process)) return undefined;
    return contact.address === this.own.address ? 'restarted' : contact.vacated;
  }

  /** Dead processes never send a message again, so only the latest ones without terms are kept. */
  private forgetOldest(): void {
    const absent = [...this.suspects.keys()].filter((process) => !this.silentMs.has(process));
    for (const process of absent.slice(0, -LIMITS.absentSuspectsMax)) this.suspects.delete(process);
  }
}

/** Within one suspicion, the cause changes at most once: from silence to stronger evidence. */
function nextCause(
  current: EvictionCause | undefined,
  gone: EvictionCause | undefined,
  isSilent: boolean,
): EvictionCause | undefined {
  if (current !== undefined && current !== 'silent') return current;
  return gone ?? (isSilent ? 'silent' : current);
}
