/**
 * A client inside one region, with the addresses of all regions. It acquires and releases locks and prints a
 * line for each.
 *
 *   node traveller.ts '{"url":["http://198.19.3.1:7420"],"apiKey":"…"}'
 */
import { randomUUID } from 'node:crypto';
import { Holdfast, type HoldfastOptions } from '../../../src/client/index.ts';
import { pause } from '../../../harness/servers/holdfast.ts';

const holdfast = new Holdfast(JSON.parse(process.argv[2]) as HoldfastOptions);
// A traveller that was stopped may have left locks behind.
const name = `traveller-${randomUUID()}`;
for (let i = 0; ; i++) {
  const lock = await holdfast.acquire(`${name}-${i}`, { maxHoldMs: 0 });
  process.stdout.write(`${lock.name}\n`);
  void lock.release().catch(() => {});
  await pause(20);
}
