/** The clients still export what the last release did. That release had no Java client. */
import { join } from 'node:path';
import { beforeAll, expect, test } from 'vitest';
import { ROOT } from '../../harness/servers/holdfast.ts';
import { LATEST_RELEASE, provideRelease } from '../../harness/servers/release.ts';
import { goMissing, PYTHON, pythonMissing, run } from './toolchains.ts';

const LIST_JAVASCRIPT = `
  for (const entry of ['client', 'client/http', 'fence', 'redlock', 'testing']) {
    for (const [name, value] of Object.entries(await import('holdfast/' + entry))) {
      console.log(entry, name, typeof value);
      for (let type = value.prototype; type; type = Object.getPrototypeOf(type)) {
        for (const member of Reflect.ownKeys(type)) console.log(entry, name, member);
      }
    }
  }`;

/** No program can name the unexported type that an option changes. */
const PRIVATE_ARGUMENT = /(?<=^type \w+Option )func\(\*[a-z]\w*\)/;

let release: string;
beforeAll(async () => void (release = (await provideRelease(LATEST_RELEASE)).path));

async function expectKept(list: (root: string) => Promise<string[]>): Promise<string[]> {
  const [before, now] = await Promise.all([release, ROOT].map(list));
  expect(before.length).toBeGreaterThan(40);
  expect(before.filter((one) => !now.includes(one))).toEqual([]);
  return now;
}

test('TypeScript', async () => {
  const command = [process.execPath, '--input-type=module', '--eval', LIST_JAVASCRIPT];
  await expectKept(async (root) => (await run(root, command)).split('\n'));
});

test.skipIf(pythonMissing)('Python', async () => {
  const command = [PYTHON, join(import.meta.dirname, 'exports.py')];
  await expectKept(async (root) =>
    (await run(root, command, { PYTHONPATH: 'clients/python/src' })).split('\n'),
  );
});

test.skipIf(goMissing)('Go, where a new field breaks unkeyed literals', async () => {
  const declarations = await expectKept(async (root) => {
    const page = await run(join(root, 'clients/go'), ['go', 'doc', '-all']);
    return page
      .replaceAll(/\/\/(?! Has unexported).*/g, '')
      .match(/^type \w+ struct \{[^]*?^\}|^(func|type|const|var) .*|^\tErr\w+/gm)!
      .map((one) => one.replaceAll(/\s+/g, ' ').replace(/^(const Version = )"[\d.]+"$/, '$1"…"'))
      .map((one) => one.replace(PRIVATE_ARGUMENT, 'func(*…)'));
  });
  // A struct that embeds a handle would inherit the method, and lose its other fields.
  expect(declarations.join('\n')).not.toMatch(/Handle\) (Unm|M)arshal/);
});
