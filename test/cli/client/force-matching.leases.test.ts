/** Tests a bulk release whose holders change between its listing and its releases. */
import { once } from 'node:events';
import { type AddressInfo, connect, createServer } from 'node:net';
import { pipeline } from 'node:stream';
import { expect, it, onTestFinished } from 'vitest';
import { startHoldfast } from '../../../harness/servers/holdfast.ts';
import { HttpClient } from '../../e2e/http.ts';
import { useFolder } from '../../folder.ts';
import { holdfast } from '../command.ts';

const SEMAPHORE = { mode: 'semaphore', limit: 2, ttlMs: 600_000 };

const folder = useFolder();

/** The command lists over HTTP and releases over a WebSocket, so `change` runs between the two. */
async function proxyTo(port: number, change: () => Promise<void>): Promise<string> {
  const proxy = createServer((socket) => {
    socket.once('data', (head: Buffer) => {
      socket.pause().unshift(head);
      const changed = head.includes('/v1/ws') ? change() : Promise.resolve();
      void changed.then(() => pipeline(socket, connect(port, '127.0.0.1'), socket, () => {}));
    });
  });
  await once(proxy.listen(0, '127.0.0.1'), 'listening');
  onTestFinished(() => void proxy.close());
  return `http://127.0.0.1:${(proxy.address() as AddressInfo).port}`;
}

it('spares a new holder, and names the claim that had already ended', async () => {
  const server = await startHoldfast({ folder, args: ['--workers', '1'] });
  onTestFinished(() => server.kill());
  const http = new HttpClient(server.url);
  const first = (await http.acquire('pool', SEMAPHORE)).body;
  await http.acquire('pool', SEMAPHORE);
  const HOLDFAST_URL = await proxyTo(server.port, async () => {
    await http.release('pool', first.lockToken);
    await http.acquire('pool', { ...SEMAPHORE, owner: 'newcomer' });
  });
  const words = ['force-release', '--prefix', 'pool', '--yes', '--reason', 'leak'];
  const { stdout } = await holdfast(words, folder, { HOLDFAST_URL });
  expect((await http.get('pool')).body.holders).toMatchObject([{ owner: 'newcomer' }]);
  expect(stdout).toContain(`1 of 2 claims released; 1 had already ended:\npool\t${first.fencingToken}\n`);
});

it('frees a lock whose name and owner begin with a byte-order mark', async () => {
  const server = await startHoldfast({ folder, args: ['--workers', '1'] });
  onTestFinished(() => server.kill());
  const http = new HttpClient(server.url);
  const [name, owner] = ['\ufeff4711', '\ufeffimport'];
  await http.acquire(name, { owner, ttlMs: 600_000 });
  await http.acquire('4711', { owner: 'import', ttlMs: 600_000 });
  const listed = await http.call('GET', `/v1/locks?${new URLSearchParams({ owner })}`);
  expect(listed.body.locks).toMatchObject([{ name, holders: [{ owner }] }]);
  const words = ['force-release', '--owner', owner, '--yes', '--reason', 'it hangs'];
  expect(await holdfast(words, folder, { HOLDFAST_URL: server.url })).toMatchObject({ code: 0 });
  expect((await http.get(name)).body.held).toBe(false);
  expect((await http.get('4711')).body.held).toBe(true);
});
