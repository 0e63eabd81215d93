/** One rig for all tests of a file. */
import { afterAll } from 'vitest';
import { until } from '../../../harness/patience.ts';
import { expectQuiet } from './calls.ts';
import { type Rig, type RigOptions, startRig } from './rig.ts';
import { closeClients } from './sockets.ts';

export async function startSharedRig(options?: RigOptions): Promise<Rig> {
  const rig = await startRig(options);
  afterAll(() => rig.stop());
  return rig;
}

/** Closes the sockets that a test has opened, and expects that they leave nothing behind. */
export async function closeAndExpectQuiet(rig: Rig): Promise<void> {
  await closeClients();
  await until(() => rig.front.connections.open === 0 && rig.front.sockets === 0);
  expectQuiet(rig);
  await until(() => rig.worker.waiters.length + rig.worker.watchers === 0);
}
