/**
 * Keeps a backlog of new work in the client instead of in the socket's buffers, so that renewals and releases can
 * pass it. The response to a ping shows how far the server has read. The calls' own responses would not do, because
 * the calls for one failed shard could then block all others.
 *
 * The calls for one lock keep their order: a call that passes the backlog takes the earlier ones along.
 */
import { PING_EVERY_CALLS, UNREAD_CALLS_HARD_MAX, UNREAD_CALLS_MAX } from '../limits.ts';
import * as Op from '../protocol/ops.ts';
import type { Call } from './call.ts';

export class FlowControl {
  readonly #backlog = new Set<Call>();
  readonly #backlogByName = new Map<string, Set<Call>>();
  #unread = 0;
  #unpinged = 0;

  get hasBacklog(): boolean {
    return this.#backlog.size > 0;
  }

  /** Returns the calls to send now. The others join the backlog. */
  admit(wanted: readonly Call[]): Call[] {
    const admitted: Call[] = [];
    for (const call of wanted) {
      const mayGo = isLimited(call) ? this.#unread < UNREAD_CALLS_MAX : this.#clearWay(call, admitted);
      if (mayGo) this.#take(call, admitted);
      else this.#hold(call);
    }
    return admitted;
  }

  forget(call: Call): void {
    if (!this.hasBacklog || !this.#backlog.delete(call)) return;
    const calls = this.#backlogByName.get(call.name)!;
    calls.delete(call);
    if (calls.size === 0) this.#backlogByName.delete(call.name);
  }

  /** Returns true once for each ping that must follow the admitted calls. */
  takePing(): boolean {
    const isDue = this.#unpinged >= PING_EVERY_CALLS;
    if (isDue) this.#unpinged -= PING_EVERY_CALLS;
    return isDue;
  }

  /** A ping got its response. Returns the calls that leave the backlog. */
  ponged(): Call[] {
    if (this.#unread >= PING_EVERY_CALLS) this.#unread -= PING_EVERY_CALLS;
    const admitted: Call[] = [];
    for (const call of this.#backlog) {
      if (this.#unread >= UNREAD_CALLS_MAX) break;
      this.#take(call, admitted);
    }
    return admitted;
  }

  /** Admits the earlier calls for the same lock. Returns false if they are too many. */
  #clearWay({ name, isAutomatic }: Call, admitted: Call[]): boolean {
    const earlier = this.hasBacklog && !isAutomatic && this.#backlogByName.get(name);
    if (!earlier) return true;
    if (this.#unread + earlier.size > UNREAD_CALLS_HARD_MAX) return false;
    for (const call of earlier) this.#take(call, admitted);
    return true;
  }

  #take(call: Call, admitted: Call[]): void {
    this.forget(call);
    admitted.push(call);
    if (!isLimited(call)) return;
    this.#unread++;
    this.#unpinged++;
  }

  #hold(call: Call): void {
    call.silentMs = undefined;
    this.#backlog.add(call);
    this.#backlogByName.set(call.name, (this.#backlogByName.get(call.name) ?? new Set<Call>()).add(call));
  }
}

function isLimited({ op }: Call): boolean {
  return op === Op.acquire || op === Op.get || op === Op.verify;
}
