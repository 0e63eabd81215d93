import { execFileSync, spawn } from 'node:child_process';
import { once } from 'node:events';
import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { Descendants } from '../../../src/cli/client/run/descendants.ts';
import { canUseShell, throughShell } from '../../../src/cli/client/run/invocation.ts';
import { findProcess, listWithPs } from '../../../src/cli/client/run/process-table.ts';

const NUL = Buffer.of(0);
const joined = (entries: readonly Buffer[]): Buffer =>
  Buffer.concat(entries.flatMap((entry) => [entry, NUL]));

describe.skipIf(!canUseShell([Buffer.from('true')]))('a command that is started through the shell', () => {
  const outputOf = (words: Buffer[], environment: Buffer[]): Buffer => {
    const inheritance = { words, environment, descriptors: [], ignoredSignals: [], openFilesMax: undefined };
    const { file, args, env } = throughShell(inheritance);
    return execFileSync(file, args, { env });
  };
  const special = fc.constantFrom(...Buffer.from('\'"\\$`\n %=#-{}c0'), 0x81, 0x88, 0xff);
  const bytes = fc.array(fc.oneof(special, fc.integer({ min: 1, max: 255 }))).map((all) => Buffer.from(all));

  it('gets any bytes as arguments and as environment', async () => {
    await fc.assert(
      fc.property(fc.array(bytes, { minLength: 1 }), (values) => {
        const printf = ['printf', '%s\\0'].map((word) => Buffer.from(word));
        expect(outputOf([...printf, ...values], [])).toEqual(joined(values));
        const entries = values.map((value, i) =>
          Buffer.concat([Buffer.from(`-${i}.`), value, Buffer.from('='), value]),
        );
        expect(outputOf([Buffer.from('env'), Buffer.from('-0')], entries)).toEqual(joined(entries));
      }),
      { numRuns: 50 },
    );
  });

  it('has no value of its environment in a command line, where other users could read it', () => {
    const environment = [Buffer.from('a.b=sesame'), Buffer.from('c=sesame\xe9', 'latin1')];
    const inheritance = {
      words: [],
      environment,
      descriptors: [],
      ignoredSignals: [],
      openFilesMax: undefined,
    };
    expect(throughShell(inheritance).args.join(' ')).not.toContain('sesame');
  });
});

describe('the descendants of a command without a mark', () => {
  it('stay known when their parent exits, and are the only processes that are killed', async () => {
    const bystander = spawn('cat');
    const parent = spawn('sh', ['-c', 'sleep 600 & echo $!; read -r line']);
    const orphan = Number(await once(parent.stdout, 'data'));
    const descendants = new Descendants();
    descendants.add({ root: findProcess(parent.pid!) });
    // The same pid, reused by a later process.
    descendants.add({ root: { pid: bystander.pid!, startTime: 'earlier' } });
    expect(new Set(descendants.list().map(({ pid }) => pid))).toEqual(new Set([parent.pid, orphan]));
    parent.stdin.end();
    await once(parent, 'exit');
    expect(descendants.list()).toMatchObject([{ pid: orphan }]);
    expect(await descendants.killAndWait()).toEqual([]);
    expect(findProcess(orphan)?.state ?? 'exited').toBe('exited');
    bystander.stdin.end();
    expect(await once(bystander, 'exit')).toEqual([0, null]);
  });

  it('can be read from ps, too', () => {
    const { pid, parent, group } = findProcess(process.pid)!;
    expect(listWithPs().find((one) => one.pid === pid)).toMatchObject({ parent, group, state: 'running' });
  });
});
