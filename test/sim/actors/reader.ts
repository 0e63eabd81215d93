/**
 * A client that only reads. If few others write, its answers leave after a simple
 * read of the term key. Only that read protects the client from an owner that does
 * not know that its term has ended.
 */
import type { Client } from './client.ts';

/** `names`: the locks to read. `paceMs`: mean time between two reads. */
export function read(client: Client, names: readonly string[], paceMs: number): void {
  const told = new Map<string, number>();
  const next = (): void => {
    if (client.stopped) return;
    const name = client.random.pick(names);
    const fencingToken = told.get(name) ?? 0;
    const verify = fencingToken > 0 && client.random.chance(0.3);
    client.ask(verify ? { op: 'verify', name, fencingToken } : { op: 'get', name }, (reply) => {
      for (const { fencingToken: held } of reply?.holders ?? []) told.set(name, held);
    });
    client.after(client.random.delay(paceMs), next);
  };
  client.after(client.random.delay(paceMs), next);
}
