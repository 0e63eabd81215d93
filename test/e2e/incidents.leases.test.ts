/** Events beside the service that must not end it. */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { openSync, closeSync } from 'node:fs';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { freePorts } from '../../src/cli/dev/servers/ports.ts';
import { until } from '../../harness/patience.ts';
import { ROOT, temporaryFolder } from '../../harness/servers/holdfast.ts';
import { HttpClient } from './http.ts';

test('a server without secrets survives SIGHUP, and outputs that reject every write', async () => {
  const folder = await temporaryFolder();
  const [port] = await freePorts(1);
  const main = join(ROOT, 'dist/cli/main.js');
  const readOnly = openSync(main, 'r');
  const args = [main, 'serve', '--port', String(port), '--data', folder.path, '--workers', '1'];
  const child = spawn(process.execPath, args, { stdio: ['ignore', readOnly, readOnly] });
  closeSync(readOnly);
  const exit = once(child, 'exit');
  onTestFinished(async () => {
    child.kill('SIGKILL');
    await exit;
    await folder.remove();
  });
  const http = new HttpClient(`http://127.0.0.1:${port}`);
  await until(async () => child.exitCode !== null || (await http.call('GET', '/readyz')).status === 200);
  child.kill('SIGHUP');
  expect((await http.acquire('still-served')).status).toBe(201);
  expect((await http.call('GET', '/metrics')).body).toMatch(/^holdfast_log_lines_dropped_total [1-9]/m);
  child.kill('SIGTERM');
  expect(await exit).toEqual([0, null]);
});
