/** Short runs of the autocannon script against a real server. The rate is not judged. */
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { ROOT } from '../../harness/servers/holdfast.ts';
import { freePorts } from '../../src/cli/dev/servers/ports.ts';
import { type Ended, runTool, useKeyedServer } from './keyed-server.ts';

const server = useKeyedServer();

function run(key: string, url = server.url): Promise<Ended> {
  const flags = ['--url', url, '--api-key', key, '--connections', '4', '--seconds', '2'];
  return runTool(process.execPath, [join(ROOT, 'loadtest/autocannon/http.ts'), ...flags]);
}

test('acquires and releases locks, and leaves none behind', async () => {
  const { code, output } = await run(server.key);
  expect(code, output).toBe(0);
  expect(output).toMatch(/^[1-9]\d* ops\/s: [1-9]\d* acquires and [1-9]\d* releases/);
  expect(await server.heldLocks()).toEqual([]);
});

test.each([
  [403, server.readOnlyKey],
  [401, ''],
])('fails and counts nothing if the status is %i', async (status, key) => {
  const { code, output } = await run(key);
  expect(code, output).toBe(1);
  expect(output).toMatch(
    new RegExp(`^0 ops/s: 0 acquires and 0 releases.*\nfailed: \\d+ × acquire with status ${status}\n$`),
  );
});

test('says why it cannot reach a service', async () => {
  const [port] = await freePorts(1);
  expect(await run(server.key, `http://127.0.0.1:${port}`)).toEqual({
    code: 1,
    output: expect.stringMatching(/^cannot reach .*ECONNREFUSED/),
  });
});
