/**
 * Loaded into every thread of a tested server (NODE_OPTIONS=--import …). On
 * SIGUSR2 it runs the fault that fault.json in the working directory describes.
 *
 *   {"fault": "block", "threads": "main" | "workers" | "keeper"}   the event loop stalls until fault.json is removed
 *   {"fault": "clock", "ms": -3600000}                            the wall clock jumps, in all threads
 *
 * Each thread writes "fault begins" and "fault done" to standard error.
 */
import { existsSync, readFileSync, writeSync } from 'node:fs';
import { BroadcastChannel, isMainThread } from 'node:worker_threads';

const RealDate = Date;
let offsetMs = 0;

globalThis.Date = class extends RealDate {
  constructor(...args) {
    if (args.length === 0) super(RealDate.now() + offsetMs);
    else super(...args);
  }

  static now() {
    return RealDate.now() + offsetMs;
  }
};

const threads = isMainThread ? 'main' : process.argv[1].includes('keeper') ? 'keeper' : 'workers';

function say(word, fault) {
  writeSync(2, `fault ${word}: ${fault} in ${threads}\n`);
}

function suffer({ fault, threads: wanted, ms }) {
  if (fault === 'block' && wanted !== threads) return;
  say('begins', fault);
  if (fault === 'clock') offsetMs += ms;
  else while (existsSync('fault.json')) Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 20);
  say('done', fault);
}

const channel = new BroadcastChannel('thread-faults');
channel.addEventListener('message', (event) => suffer(event.data));
channel.unref();

if (isMainThread) {
  process.on('SIGUSR2', () => {
    const command = JSON.parse(readFileSync('fault.json', 'utf8'));
    channel.postMessage(command);
    suffer(command);
  });
}
