import { expect, it, onTestFinished } from 'vitest';
import { HAS_PROC, listProcesses } from '../../../src/cli/client/run/process-table.ts';
import { Witness } from '../../../src/cli/client/run/witness.ts';

const children = (): number[] =>
  listProcesses().flatMap(({ pid, parent }) => (parent === process.pid ? [pid] : []));

it.runIf(HAS_PROC)(
  'recognizes a signal that a supervisor sends to the children afterwards, once',
  async () => {
    const others = children();
    const witness = new Witness(['SIGTERM'], []);
    onTestFinished(() => witness.stop());
    await witness.synchronize();
    const first = witness.hasReceived('SIGTERM', 600_000);
    await witness.synchronize();
    process.kill(
      children().find((pid) => !others.includes(pid))!,
      'SIGTERM',
    );
    expect(await first).toBe(true);
    expect(await witness.hasReceived('SIGTERM', 1)).toBe(false);
  },
);
