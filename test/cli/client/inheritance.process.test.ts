import { execFileSync } from 'node:child_process';
import { expect, test } from 'vitest';
import { HAS_PROC } from '../../../src/cli/client/run/process-table.ts';

const INHERITANCE = new URL('../../../src/cli/client/run/inheritance.ts', import.meta.url);
/** The open file stands for one that another thread, or the C library, has open for a moment. */
const PROGRAM = `
  const { readInheritance } = await import(${JSON.stringify(INHERITANCE)});
  const own = (await import('node:fs')).openSync(process.execPath);
  console.log(JSON.stringify({ own, descriptors: readInheritance([]).descriptors }));`;

// Node marks those up to 15 as closed on exec, like its own, and also those that follow without a gap.
test.skipIf(!HAS_PROC).each([[[]], [[3, 15]], [[15, 16, 17, 18, 19, 20, 21, 22, 23, 24]], [[4, 60]]])(
  "the command gets the caller's files %j, and none that this process has opened",
  (given: number[]) => {
    const script = `exec "$0" --input-type=module --eval "$1" ${given.map((fd) => `${fd}<"$0"`).join(' ')}`;
    const output = execFileSync('bash', ['-c', script, process.execPath, PROGRAM], { encoding: 'utf8' });
    const { own, descriptors } = JSON.parse(output);
    expect(descriptors).toEqual(expect.arrayContaining(given));
    expect(descriptors).not.toContain(own);
  },
);
