// Two workers write to one document. Worker A is paused until its lock has expired, and then writes anyway.
// The storage rejects that write, because it has already seen the higher fencing token of worker B.
//
// Run it with `npm run example -- fencing`, or with `node fencing.js` while `npm start` is running.
import { fork } from 'node:child_process';
import { once } from 'node:events';
import { createServer } from 'node:http';
import { text } from 'node:stream/consumers';
import { Holdfast } from 'holdfast/client';
import { fenceRequests, MemoryTokens } from 'holdfast/fence';

const [, file, workerName, storageUrl] = process.argv;
await (workerName ? worker(workerName) : storage());

/** The protected resource. It never talks to Holdfast: it only remembers the highest token. */
async function storage() {
  let document = '';
  // The tokens must last as long as the data. For data on disk, use PostgresTokens or RedisTokens.
  const fence = fenceRequests({ resource: () => 'document', store: new MemoryTokens() });
  const server = createServer((request, response) => {
    fence(request, response, () => {
      void text(request).then((body) => response.end((document = body)));
    });
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  const { port } = /** @type {import('node:net').AddressInfo} */ (server.address());
  const start = (/** @type {string} */ name) =>
    fork(file, [name, `http://127.0.0.1:${port}`]).on('exit', (code) => code && process.exit(code));

  const a = start('A');
  await once(a, 'message');
  await once(start('B'), 'exit');
  a.kill('SIGCONT');
  await once(a, 'exit');

  console.log(`\nThe document is "${document}". The higher token has kept A from overwriting it.`);
  server.close();
}

/** @param {string} name */
async function worker(name) {
  const holdfast = Holdfast.fromEnv({ url: process.env.HOLDFAST_URL || 'http://127.0.0.1:7420' });
  console.log(`${name} asks for the lock.`);
  const lock = await holdfast.acquire('document', { ttlMs: 3_000, waitMs: 60_000 });
  console.log(`${name} holds the lock, with fencing token ${lock.fencingToken}.`);
  await write(name, lock.fencingToken, `first draft by ${name}`);

  if (name === 'A') {
    lock.assertHeld(); // This passes. But no check can rule out a pause on the next line.
    console.log(
      "A is paused, as in a long garbage collection. It can't renew, so its lock expires in 3 s.\n",
    );
    process.send?.('pausing');
    process.kill(process.pid, 'SIGSTOP');
    console.log('\nA wakes up, and goes on where it stopped.');
  }
  await write(name, lock.fencingToken, `final text by ${name}`);

  if (lock.signal.aborted) console.log(`${name} sees only now that it has lost the lock.`);
  else await lock.release();
  await holdfast.close();
}

/**
 * @param {string} name
 * @param {number} token
 * @param {string} body
 */
async function write(name, token, body) {
  const headers = { 'Holdfast-Fencing-Token': String(token) };
  const response = await fetch(storageUrl, { method: 'PUT', headers, body });
  const result = response.ok ? 'accepted' : `rejected with ${response.status}`;
  console.log(`${name} writes "${body}" with token ${token}: ${result}.`);
}
