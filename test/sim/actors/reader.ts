/**
 * A client that only reads. If few others write, the owner responds after a plain read of the term key. That
 * read alone protects the client from an owner that has not noticed the end of its term.
 */
import type { Client } from './client.ts';

/** `names`: the locks to read. `paceMs`: mean time between two reads. `flags`: those of each get. */
export function read(client: Client, names: readonly string[], paceMs: number, flags = 0): void {
  const seen = new Map<string, number>();
  const next = (): void => {
    if (client.stopped) return;
    const name = client.random.pick(names);
    const fencingToken = seen.get(name) ?? 0;
    const verify = fencingToken > 0 && client.random.chance(0.3);
    client.ask(verify ? { op: 'verify', name, fencingToken } : { op: 'get', name, flags }, (reply) => {
      for (const { fencingToken: held } of reply?.holders ?? []) seen.set(name, held);
    });
    client.after(client.random.delay(paceMs), next);
  };
  client.after(client.random.delay(paceMs), next);
}
