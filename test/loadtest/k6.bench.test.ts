/** Short runs of the k6 scripts against a real server. The latency is not judged. */
import { execFile } from 'node:child_process';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { useFolder } from '../folder.ts';
import { type HoldfastServer, ROOT, startHoldfast } from '../servers/holdfast.ts';
import { provideTool } from '../servers/programs/table.ts';

const k6 = await provideTool('k6').catch((error: Error) => {
  if (process.env['CI'] === 'true') throw error;
  process.stderr.write(`\n!! NO k6: its tests are SKIPPED. ${error.message}\n\n`);
});

/** Each request of the HTTP script can have its own VU, so a slow machine drops no iteration. */
const SMALL = { RATE: 10, SECONDS: 2, VUS: 25, SOCKETS: 2, P50_MS: 60_000, P95_MS: 60_000 };
const THRESHOLD_MISSED = 99;

describe.skipIf(k6 === undefined).each(['http', 'websocket'])('loadtest/k6/%s.js', (script) => {
  const folder = useFolder();
  let server: HoldfastServer;
  beforeAll(async () => void (server = await startHoldfast({ folder })));
  afterAll(() => server?.kill());

  function run(settings: object = {}): Promise<{ code: unknown; output: string }> {
    const variables = Object.entries({ URL: server.url, ...SMALL, ...settings });
    const args = [
      'run',
      '--no-usage-report',
      '--quiet',
      '--address=',
      join(ROOT, `loadtest/k6/${script}.js`),
    ];
    args.push(...variables.map(([name, value]) => `--env=${name}=${value}`));
    return new Promise((resolve) => {
      execFile(k6!.path, args, (error, stdout, stderr) =>
        resolve({ code: error?.code ?? 0, output: stdout + stderr }),
      );
    });
  }

  test('acquires and releases locks', async () => {
    const { code, output } = await run();
    expect(code, output).toBe(0);
    const metrics = await (await fetch(`${server.url}/metrics`)).text();
    expect(metrics).toMatch(/^holdfast_ops_total\{[^}]*op="release"[^}]*\} [1-9]/m);
  });

  test('fails if a threshold is missed', async () => {
    const { code, output } = await run({ P50_MS: 0 });
    expect(code, output).toBe(THRESHOLD_MISSED);
  });
});
