/** The clients still export what the last release did. */
import { cp, mkdtemp, readdir } from 'node:fs/promises';
import { basename, join } from 'node:path';
import { beforeAll, expect, test } from 'vitest';
import { ROOT } from '../../harness/servers/holdfast.ts';
import { LATEST_RELEASE, provideRelease } from '../../harness/servers/release.ts';
import { useFolder } from '../folder.ts';
import { goMissing, javaMissing, PYTHON, pythonMissing, run } from './toolchains.ts';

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

const folder = useFolder();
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

/** No program can write an unkeyed literal of a struct with unexported fields, so it may gain fields. */
function splitIfKeyed(declaration: string): string[] {
  if (!declaration.includes('// Has unexported fields')) return [declaration];
  const [head, ...fields] = declaration.split('\n');
  return fields.map((field) => `${head} ${field}`);
}

test.skipIf(goMissing)('Go, where a new field breaks unkeyed literals', async () => {
  const declarations = await expectKept(async (root) => {
    const page = await run(join(root, 'clients/go'), ['go', 'doc', '-all']);
    return page
      .replaceAll(/\/\/(?! Has unexported).*/g, '')
      .match(/^type \w+ struct \{[^]*?^\}|^(func|type|const|var) .*|^\tErr\w+/gm)!
      .flatMap(splitIfKeyed)
      .map((one) => one.replaceAll(/\s+/g, ' ').replace(/^(const Version = )"[\d.]+"$/, '$1"…"'))
      .map((one) => one.replace(PRIVATE_ARGUMENT, 'func(*…)'));
  });
  // A struct that embeds a handle would inherit the method, and lose its other fields.
  expect(declarations.join('\n')).not.toMatch(/Handle\) (Unm|M)arshal/);
});

async function filesIn(path: string, suffix: string): Promise<string[]> {
  const names = await readdir(path, { recursive: true });
  return names.filter((name) => name.endsWith(suffix)).map((name) => join(path, name));
}

test.skipIf(javaMissing)('Java', async () => {
  await expectKept(async (root) => {
    // Each version is built with its own POM, because their dependencies differ.
    const copy = await mkdtemp(join(folder, 'java-'));
    await cp(join(root, 'clients/java'), copy, {
      recursive: true,
      filter: (path) => basename(path) !== 'target',
    });
    await run(copy, ['mvn', '--batch-mode', '--quiet', '-pl', 'holdfast-client', 'compile']);
    const classes = join(copy, 'holdfast-client/target/classes');
    const page = await run(root, ['javap', '-public', ...(await filesIn(classes, '.class'))]);
    const types = page.matchAll(/^public [a-z ]+ (dev\.holdfast\.[A-Z][\w$]*).*\{\n([^}]*)/gm);
    return [...types].flatMap(([, type, members]) => members.split('\n').map((member) => type + member));
  });
});
