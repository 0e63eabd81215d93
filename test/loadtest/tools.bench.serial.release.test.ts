/** The load driver against a server with API keys: exit codes, rejections and leftover locks. */
import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { describe, expect, test } from 'vitest';
import { useFolder } from '../folder.ts';
import { ROOT } from '../../harness/servers/holdfast.ts';
import { runTool, useKeyedServer } from './keyed-server.ts';

/** The hold time outlasts the run and the drain. */
const DRIVER =
  'loadtest/main.ts --workload acquire-hold-release --rate 512 --names 1024 --hold 600000 --ttl 900000';
const server = useKeyedServer();
const folder = useFolder();

describe.each([DRIVER, `${DRIVER} --protocol json`, `${DRIVER} --protocol http`])('%s', (command) => {
  async function run(key: string) {
    const [program, ...args] = `${command} --seconds 2 --warmup 0 --url ${server.url} --api-key ${key}`.split(
      ' ',
    );
    const file = join(folder, `${Math.random()}.json`);
    const ended = await runTool(process.execPath, [join(ROOT, program), ...args, '--json', file]);
    const json = await readFile(file, 'utf8');
    expect(json + ended.output).not.toContain(key);
    return { ...ended, throughput: JSON.parse(json).achieved };
  }

  test('sends the API key and leaves no lock held', async () => {
    const { code, output, throughput } = await run(server.key);
    expect(code, output).toBe(0);
    expect(throughput).toBeGreaterThan(0);
    expect(await server.heldLocks()).toEqual([]);
  });

  test('exits with 1 and reports no throughput if its requests are rejected', async () => {
    const output = expect.stringMatching(/failed: .*(forbidden|403)/);
    expect(await run(server.readOnlyKey)).toEqual({ code: 1, throughput: 0, output });
  });
});
