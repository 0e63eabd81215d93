import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { startHoldfast } from '../../../harness/servers/holdfast.ts';
import { useFolder } from '../../folder.ts';
import { holdfast } from '../command.ts';

const folder = useFolder();

async function startWith(weights: readonly number[]) {
  const path = join(folder, 'weights.yaml');
  const shards = weights.map((weight, i) => ({ name: `s${i}`, engine: 'embedded', weight }));
  writeFileSync(path, JSON.stringify({ slots: 4096, shards }));
  const server = await startHoldfast({ folder, args: ['--shards', path, '--workers', '2'] });
  onTestFinished(async () => void (await server.kill()));
  return server;
}

test('holdfast wait ignores weights that were not applied', async () => {
  await (await startWith([1, 1])).stop();
  const { url } = await startWith([3, 1]);
  expect(await holdfast(['wait', '--url', url, '--timeout', '2m'], folder)).toMatchObject({ code: 0 });
});
