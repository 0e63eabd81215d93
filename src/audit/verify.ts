/**
 * Verifies that no event of a slot is missing, modified or out of order, and computes the holders after the
 * last event.
 */
import { type AuditEvent, hashOfEvent, parseEvent } from './event.ts';

export interface Holder {
  readonly lock: string;
  readonly namespace: string | undefined;
  readonly fencingToken: number;
  readonly since: string;
}

export interface SlotCheck {
  readonly events: number;
  /** One line per problem. */
  readonly problems: readonly string[];
  /** By fencing token. */
  readonly holders: ReadonlyMap<number, Holder>;
  /** Nothing is known of claims up to this fencing token. */
  readonly knownAfter: number;
}

const ENDS: ReadonlySet<string> = new Set(['released', 'expired', 'forced']);

/**
 * @param texts the slot's events as JSON, in order
 * @param lastHash the hash of the last event, if known. It reveals a truncated chain
 */
export function verifySlot(texts: Iterable<string>, lastHash?: string): SlotCheck {
  const verifier = new SlotVerifier();
  for (const text of texts) verifier.add(text);
  return verifier.end(lastHash);
}

/** Verifies the events of one slot incrementally. */
export class SlotVerifier {
  private readonly start: { readonly hash: string | undefined } | undefined;
  private readonly problems: string[] = [];
  private readonly holders = new Map<number, Holder>();
  private events = 0;
  private knownAfter = 0;
  private before: { readonly event: AuditEvent; readonly hash: string } | undefined;

  /**
   * @param start the hash that precedes the first event, with `hash` undefined if the chain starts here. Omit
   *   `start` if older events may have been deleted
   */
  constructor(start?: { readonly hash: string | undefined }) {
    this.start = start;
  }

  /** Returns the parsed event, or undefined if it is invalid. */
  add(text: string): AuditEvent | undefined {
    const { problems, before, holders, start } = this;
    let event: AuditEvent;
    try {
      event = parseEvent(text);
    } catch {
      problems.push(`event ${this.events + 1} is invalid: ${text.slice(0, 80)}`);
      return undefined;
    }
    this.events++;
    const wrong = before === undefined ? '' : wrongAfter(before.event, before.hash, event);
    if (wrong !== '') problems.push(wrong);
    if (before === undefined && start !== undefined && event.previous !== start.hash)
      problems.push(`events before ${event.id} were changed or removed`);
    if (before === undefined && event.event !== 'gap') this.knownAfter = event.number - 1;
    if (event.event === 'gap') {
      this.knownAfter = event.number;
      holders.clear();
      if (event.why !== 'before') problems.push(`no events of numbers ${event.from} to ${event.number}`);
    }
    apply(event, holders);
    this.before = { event, hash: hashOfEvent(text) };
    return event;
  }

  end(lastHash?: string): SlotCheck {
    const { events, problems, holders, knownAfter, before, start } = this;
    if (lastHash !== undefined && (before ?? start)?.hash !== lastHash)
      problems.push(
        before === undefined
          ? 'all events are missing'
          : `${before.event.id} was changed, or events after it are missing`,
      );
    return { events, problems, holders, knownAfter };
  }
}

function wrongAfter(before: AuditEvent, hash: string, event: AuditEvent): string {
  const isLater =
    event.number > before.number || (event.number === before.number && event.place === before.place + 1);
  if (!isLater) return `event ${event.id} is out of order after ${before.id}`;
  return event.previous === hash
    ? ''
    : `${event.id} does not follow ${before.id}: one was changed or removed`;
}

function apply(event: AuditEvent, holders: Map<number, Holder>): void {
  const { fencingToken, lock, namespace, time: since } = event;
  if (fencingToken === undefined || lock === undefined) return;
  if (event.event === 'granted') holders.set(fencingToken, { lock, namespace, fencingToken, since });
  else if (ENDS.has(event.event)) holders.delete(fencingToken);
}
