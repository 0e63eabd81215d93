/** Short runs of the k6 scripts against a real server. The latency is not judged. */
import { join } from 'node:path';
import { describe, expect, test } from 'vitest';
import { ROOT } from '../../harness/servers/holdfast.ts';
import { provideTool } from '../../harness/servers/programs/table.ts';
import { type Ended, runTool, useKeyedServer } from './keyed-server.ts';

const k6 = await provideTool('k6').catch((error: Error) => {
  if (process.env['CI'] === 'true') throw error;
  process.stderr.write(`\n!! NO k6: its tests are SKIPPED. ${error.message}\n\n`);
});

/** Each request of the HTTP script can have its own VU, so a slow machine drops no iteration. */
const SMALL = { RATE: 10, SECONDS: 2, VUS: 25, SOCKETS: 2, P50_MS: 60_000, P95_MS: 60_000 };
const THRESHOLD_MISSED = 99;

describe.skipIf(k6 === undefined).each(['http', 'websocket'])('loadtest/k6/%s.js', (script) => {
  const server = useKeyedServer();

  function run(settings: object = {}): Promise<Ended> {
    const variables = Object.entries({ URL: server.url, API_KEY: server.key, ...SMALL, ...settings });
    const args = [
      'run',
      '--no-usage-report',
      '--quiet',
      '--address=',
      join(ROOT, `loadtest/k6/${script}.js`),
    ];
    args.push(...variables.map(([name, value]) => `--env=${name}=${value}`));
    return runTool(k6!.path, args);
  }

  test('acquires and releases locks', async () => {
    const { code, output } = await run();
    expect(code, output).toBe(0);
    const metrics = await server.get('/metrics');
    expect(metrics).toMatch(/^holdfast_ops_total\{[^}]*op="release"[^}]*\} [1-9]/m);
  });

  test('releases the locks that are held when the time is up', async () => {
    const { code, output } = await run({ HOLD_MS: 1_500 });
    expect(code, output).toBe(0);
    expect(output).toMatch(/holdfast_locks\.+: [1-9]/);
    expect(await server.heldLocks()).toEqual([]);
  });

  test.each([
    ['without the right', server.readOnlyKey],
    ['without a key', ''],
  ])('fails and counts no lock %s', async (_, key) => {
    const { code, output } = await run({ API_KEY: key });
    expect(code, output).toBe(THRESHOLD_MISSED);
    expect(output).not.toMatch(/holdfast_locks\.+: [1-9]/);
  });

  test('fails if a threshold is missed', async () => {
    const { code, output } = await run({ P50_MS: 0 });
    expect(code, output).toBe(THRESHOLD_MISSED);
  });
});
