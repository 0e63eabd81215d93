/** Locks that stay held while processes fail, and that show when their slots are served again. */
import { createHash } from 'node:crypto';
import { LIMITS } from '../../src/platform/limits.ts';
import { BinarySocket, type BinaryRequest } from '../sockets.ts';
import { pause } from '../servers/holdfast.ts';
import type { Owners } from '../servers/owners.ts';

const PER_FRAME = 2_000;
/** With this many names, nearly every slot has one. */
const SAMPLE_MAX = 100_000;
const RETRY_MS = 5;
const TTL_MS = 3_600_000;

export class HeldLocks {
  readonly count: number;
  private readonly prefix: string;

  private constructor(prefix: string, count: number) {
    this.prefix = prefix;
    this.count = count;
  }

  static async acquire(wsUrl: string, prefix: string, count: number): Promise<HeldLocks> {
    const held = new HeldLocks(prefix, count);
    const socket = await BinarySocket.open(wsUrl);
    for (let from = 0; from < count; from += PER_FRAME) {
      const names = held.names(from, Math.min(count, from + PER_FRAME));
      await untilDone(
        socket,
        names.map((name) => ({ op: 'acquire', name, token: tokenOf(name), ttlMs: TTL_MS })),
      );
    }
    socket.close();
    return held;
  }

  onePerSlot(owners: Owners): string[] {
    const bySlot = new Map<number, string>();
    for (const name of this.names(0, Math.min(this.count, SAMPLE_MAX))) {
      if (bySlot.size === LIMITS.slots) break;
      bySlot.set(owners.slotOf(name), name);
    }
    return [...bySlot.values()];
  }

  /** Resolves once the process has renewed each of these locks. Rejects if one is no longer held. */
  async renew(wsUrl: string, names: readonly string[]): Promise<void> {
    const socket = await BinarySocket.open(wsUrl);
    try {
      await untilDone(
        socket,
        names.map((name) => ({ op: 'renew', name, token: tokenOf(name) })),
      );
    } finally {
      socket.close();
    }
  }

  private names(from: number, to: number): string[] {
    return Array.from({ length: to - from }, (_, i) => `${this.prefix}/${from + i}`);
  }
}

/** Derived from the name, so that ten million tokens need no memory. */
function tokenOf(name: string): Uint8Array {
  return createHash('md5').update(name).digest();
}

/** Retries the requests that were rejected or had an unknown outcome. */
async function untilDone(socket: BinarySocket, requests: readonly BinaryRequest[]): Promise<void> {
  for (let open = requests; open.length > 0;) {
    const responses = await socket.askAll(open);
    const wrong = responses.findIndex(({ status }) => ![200, 201, 503, 504].includes(status));
    if (wrong >= 0) throw new Error(`${open[wrong].op} of ${open[wrong].name}: ${responses[wrong].status}`);
    open = open.filter((_, i) => responses[i].status >= 500);
    if (open.length > 0) await pause(RETRY_MS);
  }
}
