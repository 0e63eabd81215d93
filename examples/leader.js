// Three replicas campaign for one lock, and its holder is the leader. The first leader is killed, so the others
// must wait until its lock expires. The second shuts down cleanly, so the third can follow at once.
//
// Run it with `npm run example -- leader`, or with `node leader.js` while `npm start` is running.
import { fork } from 'node:child_process';
import { EventEmitter, once } from 'node:events';
import { setTimeout as sleep } from 'node:timers/promises';
import { Holdfast } from 'holdfast/client';

const [, file, replicaName] = process.argv;
await (replicaName ? replica(replicaName) : supervisor());

/**
 * This is the part to copy into your service.
 *
 * @param {string} name
 */
async function replica(name) {
  const holdfast = Holdfast.fromEnv({ url: process.env.HOLDFAST_URL || 'http://127.0.0.1:7420' });
  const stop = new AbortController();
  process.once('SIGTERM', () => stop.abort());
  console.log(`${name} campaigns.`);
  try {
    // The body runs once for each leadership, and the loop then campaigns again.
    const campaign = holdfast.elect('scheduler', { ttlMs: 10_000, signal: stop.signal });
    for await (const { fencingToken, ended } of campaign) {
      console.log(`${name} is the leader, with fencing token ${fencingToken}.`);
      process.send?.('elected');
      while (!ended.aborted) await sleep(100); // Do the leader's work here, until `ended` aborts.
      console.log(`${name} stops leading.`);
    }
  } catch (error) {
    if (error !== stop.signal.reason) throw error;
  } finally {
    await holdfast.close();
  }
}

/** Starts the replicas, and ends each leader in turn. */
async function supervisor() {
  const elections = new EventEmitter();
  for (const name of ['A', 'B', 'C']) {
    const child = fork(file, [name]);
    child.on('message', () => elections.emit('leader', name, child));
  }
  let [name, leader] = await once(elections, 'leader');

  for (const signal of ['SIGKILL', 'SIGTERM']) {
    await sleep(1_500);
    if (signal === 'SIGKILL')
      console.log(`\nKilling ${name}. Its lock stays held until the TTL of 10 s ends.`);
    else console.log(`\nAsking ${name} to shut down. It releases its lock, so nobody waits for the TTL.`);
    const startedAt = performance.now();
    leader.kill(signal);
    [name, leader] = await once(elections, 'leader');
    console.log(`The change of leader took ${Math.round(performance.now() - startedAt)} ms.`);
  }

  console.log(`\nThat is all. Shutting ${name} down too.`);
  leader.kill('SIGTERM');
}
