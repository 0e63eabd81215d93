/**
 * A bare uWebSockets.js server that stores nothing: the limit of HTTP and of single-op frames on this
 * machine.
 */
import { fork } from 'node:child_process';
import { once } from 'node:events';
import { fileURLToPath } from 'node:url';
import { freePorts } from '../../../src/cli/dev/servers/ports.ts';
import { serverRuntime } from '../../../test/servers/runtime.ts';
import type { Alternative, RunningAlternative } from '../alternative.ts';

export const HELLO: Alternative = {
  key: 'hello',
  name: 'bare uWebSockets.js, HTTP',
  how: 'no lock service: returns a constant',
  durable: 'nothing is stored',
  fencing: 'no',
  nodeLoss: 'no',
  expiry: 'nothing',
  client: 'holdfast-http',
  locksPerBlock: 1,
  concurrencies: [8, 64, 256, 1_024],
  start,
};

export const HELLO_FRAMES: Alternative = {
  ...HELLO,
  key: 'hello-1',
  name: 'bare uWebSockets.js, one op per frame',
  how: 'no lock service: grants every request',
  client: 'holdfast-binary',
  concurrencies: [64, 512, 2_048],
};

async function start(): Promise<RunningAlternative> {
  const [port] = await freePorts(1);
  const path = fileURLToPath(new URL('../../../loadtest/hello.js', import.meta.url));
  const { node: execPath } = await serverRuntime();
  const child = fork(path, [String(port)], { execPath, stdio: ['ignore', 'pipe', 'inherit', 'ipc'] });
  await once(child.stdout!, 'data');
  return {
    pids: new Map([['hello', child.pid!]]),
    target: { url: `http://127.0.0.1:${port}`, wsUrl: `ws://127.0.0.1:${port}/v1/ws`, status: '200' },
    stop: async () => void child.kill('SIGKILL'),
  };
}
