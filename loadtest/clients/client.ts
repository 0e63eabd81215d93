/** A client of the general engine: its position in its cycle and the locks it holds. */
import type { Part } from '../workload.ts';

export interface Held {
  /** Unique among the claims of all driver processes. */
  readonly number: number;
  /** The index of the lock name. */
  readonly name: number;
  readonly token: Buffer;
}

export class Client {
  /** Unique among the clients of all processes that share their names. */
  readonly number: number;
  readonly socket: number;
  /** How often it has picked a private name. */
  usedNames = 0;
  part: Part;
  /** The current steps: the cycle, the setup (`before`) or the teardown (`after`). */
  steps: Part['cycle'] = [];
  position = 0;
  /** When the step at `position` is due. */
  dueAt = 0;
  /** When it would be due if the server responded at once. */
  scheduledAt = 0;
  /** Calls without a response yet. */
  pending = 0;
  readonly held = new Map<number, Held>();
  /** The locks that it would also hold, had the server not rejected them as the workload expects. */
  rejectedLocks = 0;
  session: Buffer | undefined;
  /** A session call failed, so the rest of the cycle is skipped. */
  hasFailed = false;

  constructor(number: number, socket: number, part: Part) {
    this.number = number;
    this.socket = socket;
    this.part = part;
  }
}
