/**
 * `npm run test:soak -- --minutes N --seed S`: runs the recommended deployment under a modest load, while
 * faults and planned work follow each other. Exits with 1 if a promise was broken.
 *
 * Node reads additional certificate authorities only at its start, so this program creates the certificates
 * and runs the test (run.ts) in a child process.
 */
import { fork } from 'node:child_process';
import { randomInt } from 'node:crypto';
import { once } from 'node:events';
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { Command, InvalidArgumentError } from 'commander';
import { createAuthority } from '../../../src/cli/dev/local-authority.ts';
import { integer } from '../../../src/cli/flag-values.ts';
import { ROOT, temporaryFolder } from '../../../harness/servers/holdfast.ts';
import type { SoakOptions } from './run.ts';

const SEED_MAX = 2 ** 32 - 1;
/** The history of a longer run would not fit in memory. */
const MINUTES_MAX = 240;

function minutesOf(text: string): number {
  if (Number(text) > 0 && Number(text) <= MINUTES_MAX) return Number(text);
  throw new InvalidArgumentError(`allowed: a number above 0, up to ${MINUTES_MAX}`);
}

const { minutes, seed, reports } = new Command('npm run test:soak --')
  .option('--minutes <minutes>', 'duration of the load; every kind of event runs at least once', minutesOf, 2)
  .option('--seed <seed>', 'chooses the events and requests', integer(0, SEED_MAX), randomInt(SEED_MAX))
  .option('--reports <folder>', 'where a failed run keeps its history and logs', join(ROOT, 'reports'))
  .parse()
  .opts<Omit<SoakOptions, 'certificates'>>();

const authority = await createAuthority(Date.now());
const certificates = [await authority.issue(), await authority.issue()];
const folder = await temporaryFolder();
const caFile = join(folder.path, 'ca.pem');
await writeFile(caFile, authority.cert);
const child = fork(new URL('./run.ts', import.meta.url), {
  env: { ...process.env, NODE_EXTRA_CA_CERTS: caFile },
});
for (const signal of ['SIGINT', 'SIGTERM'] as const) process.on(signal, () => child.kill(signal));
child.send({ minutes, seed, reports, certificates } satisfies SoakOptions);
const [code] = (await once(child, 'exit')) as [number | null];
await folder.remove();
process.exitCode = code ?? 1;
