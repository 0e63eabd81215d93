/** The test fixtures for Python, Go and Java: their own tests, and the examples of their page. */
import { mkdir, readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { describe, expect, test } from 'vitest';
import { ROOT } from '../../harness/servers/holdfast.ts';
import { copyJavaSources, MAVEN_FLAGS } from '../../harness/servers/programs/java.ts';
import { useFolder } from '../folder.ts';
import {
  GO_CLIENT,
  goMissing,
  javaMissing,
  PYTHON,
  PYTHON_CLIENT,
  pythonMissing,
  run,
} from './toolchains.ts';

const PROGRAM = { HOLDFAST_PROGRAM: join(ROOT, 'dist/cli/main.js') };
const JAVA_IMPORTS = [
  'static org.junit.jupiter.api.Assertions',
  'org.junit.jupiter.api',
  'org.junit.jupiter.api.extension',
  'org.springframework.boot.test.context',
  'org.springframework.test.context',
];
/** An application that builds its client at import. The second test finds nothing of the first. */
const PYTHON_APPLICATION = `
import os, pytest
from holdfast import Holdfast

locks = Holdfast(os.environ["HOLDFAST_URL"], api_key=os.environ["HOLDFAST_API_KEY"])

@pytest.mark.parametrize("turn", [1, 2])
def test_empty(turn):
    assert locks.once("job", "today", lambda lock: None).ran
    assert locks.try_acquire("left")
`;

const folder = useFolder();

async function codeBlocks(page: string, language: string): Promise<string[]> {
  const text = await readFile(join(ROOT, 'docs/guides', page), 'utf8');
  return [...text.matchAll(new RegExp(`^\`\`\`${language}\n(.*?)^\`\`\``, 'gms'))].map(([, code]) => code);
}

async function project(name: string, files: Record<string, string>): Promise<string> {
  const path = join(folder, name);
  await mkdir(path, { recursive: true });
  for (const [file, text] of Object.entries(files)) await writeFile(join(path, file), text);
  return path;
}

describe.skipIf(pythonMissing)('Python', () => {
  const pytest = [PYTHON, '-m', 'pytest', '--quiet'];

  test('its own tests pass', () => run(PYTHON_CLIENT, [...pytest, 'tests/test_testing.py']));

  test('the installed package runs the examples', async () => {
    const site = join(folder, 'site');
    const offline = ['--no-index', '--no-deps', '--no-build-isolation', '--no-compile'];
    await run(folder, [PYTHON, '-m', 'pip', 'install', ...offline, '--target', site, PYTHON_CLIENT]);
    const env = { ...PROGRAM, PYTHONPATH: site };
    const [tests, conftest] = await codeBlocks('testing.md', 'python');
    expect(await run(await project('plain', { 'test_a.py': tests }), pytest, env)).toContain('2 passed');
    const files = { 'conftest.py': conftest, 'test_a.py': tests, 'test_b.py': PYTHON_APPLICATION };
    expect(await run(await project('application', files), pytest, env)).toContain('4 passed');
  });
});

describe.skipIf(goMissing)('Go', () => {
  test('its own tests pass', () => run(GO_CLIENT, ['go', 'test', '-count=1', './holdfasttest']));

  test('a module of its own runs the example', async () => {
    const [[example], [install]] = [await codeBlocks('testing.md', 'go'), await codeBlocks('go.md', 'sh')];
    const module = await project('orders', { 'orders_test.go': `package orders\n${example}` });
    const script = `go mod init orders\n${install}go test -count=1 -v`;
    const output = await run(module, ['sh', '-ec', script], { ...PROGRAM, CHECKOUT: ROOT });
    expect(output).toContain('--- PASS: TestLoss');
  });
});

test.skipIf(javaMissing)('Java: its own tests and the examples pass', async () => {
  await copyJavaSources(folder);
  const imports = JAVA_IMPORTS.map((name) => `import ${name}.*;`).join('');
  await project('clients/java/holdfast-junit/src/test/java/guide', {
    'OrdersTest.java': `package guide; ${imports} ${(await codeBlocks('testing.md', 'java')).join('')}`,
  });
  const tests = ['-Dtest=dev/holdfast/junit/*Test,guide/*', '-Dsurefire.failIfNoSpecifiedTests=false'];
  const report = await run(
    folder,
    ['mvn', ...MAVEN_FLAGS, '-pl', 'holdfast-junit', '-am', ...tests, 'test'],
    {
      ...PROGRAM,
      MAVEN_OPTS: '-XX:TieredStopAtLevel=1 -XX:+UseSerialGC',
    },
  );
  expect(report).toMatch(/Tests run: [1-9]\d*, Failures: 0, Errors: 0, Skipped: 0$/m);
});
