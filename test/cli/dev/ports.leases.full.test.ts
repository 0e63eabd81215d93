import { execFile } from 'node:child_process';
import { once } from 'node:events';
import { createServer, type AddressInfo } from 'node:net';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { promisify } from 'node:util';
import { expect, it } from 'vitest';
import { freePorts, portOrAnyFree } from '../../../src/cli/dev/servers/ports.ts';
import { ROOT } from '../../../harness/servers/holdfast.ts';

/** Returns the port that another process gets when it prefers `port`. */
async function portOfAnotherProcess(port: number): Promise<number> {
  const module = JSON.stringify(pathToFileURL(join(ROOT, 'dist/cli/dev/servers/ports.js')));
  const script = `import(${module}).then((ports) => ports.portOrAnyFree(${port})).then(String).then(console.log)`;
  return Number((await promisify(execFile)(process.execPath, ['-e', script])).stdout);
}

it('gives no other process a port whose server has not started yet', async () => {
  const [port] = await freePorts(1);
  const other = await portOfAnotherProcess(port);
  expect(other).toBeGreaterThan(0);
  expect(other).not.toBe(port);
});

it('gives a preferred port only once, and only while nothing listens there', async () => {
  const server = createServer().listen(0, '127.0.0.1');
  await once(server, 'listening');
  const { port } = server.address() as AddressInfo;
  expect(await portOrAnyFree(port)).not.toBe(port);
  await once(server.close(), 'close');
  expect(await portOrAnyFree(port)).toBe(port);
  expect(await portOrAnyFree(port)).not.toBe(port);
});
