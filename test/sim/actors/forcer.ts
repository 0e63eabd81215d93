/**
 * An administrator who sometimes ends the claims of others by force: all claims on a
 * lock, or one that was seen to hold it.
 */
import type { Client } from './client.ts';

/** `paceMs`: mean time between two forced releases. */
export function force(client: Client, names: readonly string[], paceMs: number): void {
  const { random } = client;
  const next = (): void => {
    if (client.stopped) return;
    const name = random.pick(names);
    if (random.chance(0.5)) client.ask({ op: 'force', name }, () => undefined);
    else {
      client.ask({ op: 'get', name }, (reply) => {
        const holders = reply?.holders ?? [];
        if (holders.length === 0) return;
        client.ask({ op: 'force', name, fencingToken: random.pick(holders).fencingToken }, () => undefined);
      });
    }
    client.after(random.delay(paceMs), next);
  };
  client.after(random.delay(paceMs), next);
}
