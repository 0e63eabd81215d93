/** `holdfast load` from dist/, with private orders and one hot lock on a real server. */
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { ROOT, startHoldfast } from '../../harness/servers/holdfast.ts';
import { useFolder } from '../folder.ts';
import { runTool } from './keyed-server.ts';

const folder = useFolder();

test('two processes contend for the one lock of a part, which is named as the limit', async () => {
  const server = await startHoldfast({ folder });
  onTestFinished(async () => void (await server.kill()));
  const [workload, json] = ['shop.yaml', 'result.json'].map((name) => join(folder, name));
  const mix = [
    { weight: 80, cycle: ['acquire', 'release'] },
    { weight: 20, names: 1, popularity: 'uniform', cycle: ['acquire', { hold: 200 }, 'release'] },
  ];
  writeFileSync(workload, JSON.stringify({ about: 'a shop', waitMs: 60_000, mix }));
  const flags = `--url ${server.url} --workload ${workload} --rate 400 --seconds 3 --warmup 1 --processes 2`;
  const args = [join(ROOT, 'dist/cli/main.js'), 'load', ...flags.split(' '), '--json', json];
  const { code, output } = await runTool(process.execPath, args);
  expect(code, output).toBe(0);
  expect(output).toMatch(
    /^the limit was contention for a lock: the hottest lock of part 2 is held for 200 ms/m,
  );
  const { waits, safety } = JSON.parse(readFileSync(json, 'utf8'));
  expect(safety).toMatchObject({ twoHolders: 0, fallingFences: 0 });
  // Every acquire of the hot lock waits, and no order does.
  expect(waits.waited / waits.acquires).toBeCloseTo(0.2, 1);
});
