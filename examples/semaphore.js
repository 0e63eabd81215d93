// Twenty jobs share a semaphore of three permits. They start in the order in which they asked.
// The service counts the permits, so the limit would also hold if each job ran on another machine.
//
// Run it with `npm run example -- semaphore`, or with `node semaphore.js` while `npm start` is running.
import { setTimeout as sleep } from 'node:timers/promises';
import { Holdfast } from 'holdfast/client';

const holdfast = Holdfast.fromEnv({ url: process.env.HOLDFAST_URL || 'http://127.0.0.1:7420' });
const renderers = holdfast.semaphore('renderers', 3);

/** @type {Set<number>} */
const running = new Set();
let mostAtOnce = 0;

/** @param {number} job */
async function render(job) {
  // `using` waits for a permit, renews it while the function runs, and releases it at the end.
  await renderers.using({ waitMs: 60_000 }, async ({ signal }) => {
    running.add(job);
    mostAtOnce = Math.max(mostAtOnce, running.size);
    console.log(`Job ${job} starts. Running now: ${[...running].join(', ')}`);
    await sleep(200 + Math.random() * 400, undefined, { signal }); // The work stops if the permit is lost.
    running.delete(job);
  });
}

console.log('Twenty jobs ask for one of three permits. Each job that ends lets the next one start.\n');
await Promise.all(Array.from({ length: 20 }, (_, index) => render(index + 1)));
console.log(`\nAll jobs are done. At most ${mostAtOnce} ran at once.`);
await holdfast.close();
