/** A worker that reports its lane and thread, and the first byte of every batch. */
import { threadId } from 'node:worker_threads';
import { Buffers } from '../../../src/worker/channel/buffers.ts';
import { LaneEnd } from '../../../src/worker/channel/channel.ts';
import type { LaneTask } from '../../../src/worker/channel/messages.ts';

let lane = -1;
let end: LaneEnd;

export default function work(task: LaneTask): void {
  if (task.kind === 'start') {
    ({ lane } = task);
    end = new LaneEnd(task.channel, new Buffers(), { submit, disconnected: () => undefined });
    report('started', { lanes: task.lanes });
  }
  if (task.kind === 'stop') report('stopped');
}

function report(message: string, fields = {}): void {
  end.send({ kind: 'log', level: 'info', message, fields: { ...fields, lane, threadId } });
}

function submit(buffer: ArrayBuffer): void {
  const [byte] = new Uint8Array(buffer);
  if (byte === 255) throw new Error('the worker failed');
  if (byte === 254) process.exit(3);
  // Answers later, so that the next batch arrives meanwhile, as in a lane with a commit in flight.
  setTimeout(() => report('batch', { byte }), 5);
}
