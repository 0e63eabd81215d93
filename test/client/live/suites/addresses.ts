/** A host name or a list of URLs whose first address is silent. */
import { execFile } from 'node:child_process';
import { once } from 'node:events';
import { connect } from 'node:net';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { Worker } from 'node:worker_threads';
import { beforeAll, describe, expect, test } from 'vitest';
import { holdfast } from '../../../cli/command.ts';
import { ROOT } from '../../../../harness/servers/holdfast.ts';
import { useServer } from '../server.ts';

const live = useServer();
/** Its backlog is full, so connects get no response. */
const DROPPING = '127.0.0.2';
/** The kernel completes connects, but nobody reads. */
const FROZEN = '127.0.0.3';

const LISTENER = `
  const { parentPort, workerData } = require('node:worker_threads');
  require('node:net').createServer().listen(workerData, () => {
    parentPort.postMessage('listening');
    Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0);
  });`;
/** Prints the time that connecting took, without the time in which the process was busy. */
const PROGRAM = `
  import { Holdfast } from 'holdfast/client';
  import { http } from 'holdfast/client/http';
  const transport = process.argv[1] === 'HTTP' ? http : undefined;
  await new Holdfast({ url: process.env.HOLDFAST_URL, transport }).get('a');
  console.log(performance.eventLoopUtilization().idle);`;

function settingsFor(first: string): Record<string, string> {
  return {
    FIRST_ADDRESS: first,
    HOLDFAST_URL: `http://localhost:${live.server.port}`,
    NODE_OPTIONS: `--require "${join(import.meta.dirname, '../two-addresses.cjs')}"`,
  };
}

// Only Linux has these addresses by default.
describe.skipIf(process.platform !== 'linux').concurrent('a silent first address', () => {
  beforeAll(async () => {
    const { port } = live.server;
    const threads = [
      { host: DROPPING, port, backlog: 1 },
      { host: FROZEN, port },
    ].map((workerData) => new Worker(LISTENER, { eval: true, workerData }));
    await Promise.all(threads.map((thread) => once(thread, 'message')));
    const backlog = [connect(port, DROPPING), connect(port, DROPPING)];
    await Promise.all(backlog.map((socket) => once(socket, 'connect')));
    return async () => {
      for (const socket of backlog) socket.destroy();
      await Promise.all(threads.map((thread) => thread.terminate()));
    };
  });

  test.each([
    ['a WebSocket', DROPPING],
    ['a WebSocket', FROZEN],
    ['HTTP', DROPPING],
    ['HTTP', FROZEN],
  ])('does not hold up %s (%s)', async (transport, first) => {
    const args = ['--input-type=module', '--eval', PROGRAM, transport];
    const { stdout } = await promisify(execFile)(process.execPath, args, {
      cwd: ROOT,
      env: settingsFor(first),
    });
    // One second, and the pause that any process may have.
    expect(Number(stdout)).toBeLessThan(3_000);
  });

  test.each([
    ['run silent -- true', FROZEN],
    ['ls', FROZEN],
  ])('does not hold up holdfast %s', async (words, first) => {
    expect(await holdfast(words.split(' '), ROOT, settingsFor(first))).toMatchObject({ code: 0 });
  });

  test('does not keep a listing from the next URL', async () => {
    const url = [`http://${FROZEN}:${live.server.port}`, live.server.url];
    const clusterId = (await fetch(`${live.server.url}/healthz`)).headers.get('holdfast-cluster')!;
    expect(await live.client({ url, clusterId }).list({ prefix: 'none/' })).toMatchObject({ locks: [] });
  });
});
