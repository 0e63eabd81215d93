/** The machine of an application loses power while several of its calls wait for one lock. */
import { join } from 'node:path';
import { Holdfast } from '../../src/client/index.ts';
import { MACHINES } from '../guide.ts';
import { until } from '../patience.ts';
import { type Machines, urlOf } from './machines.ts';

const APPLICATION = 101;
const WAITS = 5;
const OPTIONS = { ttlMs: 10_000, waitMs: 120_000 };

/** Returns for how many TTLs nobody could use the lock. */
export async function runVanishedWaiters({ hosts, folder, apiKey }: Machines): Promise<number> {
  const settings = { url: MACHINES.map(urlOf), apiKey };
  const client = new Holdfast(settings);
  const first = await client.acquire('order', OPTIONS);
  const program = `import { Holdfast } from ${JSON.stringify(import.meta.resolve('holdfast/client'))};
    const client = new Holdfast(${JSON.stringify(settings)});
    for (let i = 0; i < ${WAITS}; i++) client.acquire('order', ${JSON.stringify(OPTIONS)});`;
  await hosts.powerOn(APPLICATION);
  hosts.run(
    APPLICATION,
    ['env', 'NODE_EXTRA_CA_CERTS=prod/ca.crt', process.execPath, '--input-type=module', '-e', program],
    join(folder, 'application.log'),
  );
  await until(async () => (await client.get('order')).queueLength === WAITS);
  await hosts.powerOff(APPLICATION);
  await first.release();
  const releasedAt = performance.now();
  await client.acquire('order', OPTIONS);
  return (performance.now() - releasedAt) / OPTIONS.ttlMs;
}
