/** The test fixtures for Python, Go and Java: their own tests, and the examples of their page. */
import { mkdir, readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { beforeAll, describe, expect, test } from 'vitest';
import { ROOT } from '../../harness/servers/holdfast.ts';
import { copyJavaSources, MAVEN_FLAGS } from '../../harness/servers/programs/java.ts';
import { provideVirtualEnvironment, PYTHON_TEST_PLUGINS } from '../../harness/servers/programs/languages.ts';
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
/** Its settings make the client, before any conftest.py. The second test finds nothing of the first. */
const DJANGO_APPLICATION = {
  'settings.py': `
import os
from holdfast import Holdfast

LOCKS = Holdfast.from_env()
INHERITED = {"HOLDFAST_CA", "HOLDFAST_CLUSTER_ID"} & os.environ.keys()
`,
  'test_b.py': `
import pytest
from django.conf import settings

@pytest.mark.parametrize("turn", [1, 2, 3])
def test_empty(turn):
    assert not settings.INHERITED
    assert settings.LOCKS.once("job", "today", lambda lock: None).ran
    assert settings.LOCKS.try_acquire("left")

def test_same_service(holdfast_service):
    assert settings.LOCKS.try_acquire("left")
    assert not holdfast_service.client().try_acquire("left")
`,
};
/** The developer's shell has these. Nothing can listen on port 0. */
const REAL_SERVER = { HOLDFAST_URL: 'http://127.0.0.1:0', HOLDFAST_CA: 'missing', HOLDFAST_CLUSTER_ID: 'x' };
const MOVED_CLOCKS = `
import datetime, freezegun, pytest, time_machine

@pytest.mark.parametrize("travel", [freezegun.freeze_time, time_machine.travel])
def test_a_year_later(holdfast_service, travel):
    client = holdfast_service.client(ttl=3600)
    with client.lock_all(["a", "b"]) as group, client.lock("c") as lock:
        with travel(datetime.datetime.now() + datetime.timedelta(days=365)):
            lock.renew()
            group.assert_held()
            with pytest.raises(Exception, match="has 1 holders"):
                holdfast_service.wait_for("c", holders=0, timeout=0.1)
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

  describe('the installed package', () => {
    let env: NodeJS.ProcessEnv;
    let withPlugins: string[];
    beforeAll(async () => {
      const site = join(folder, 'site');
      const offline = ['--no-index', '--no-deps', '--no-build-isolation', '--no-compile'];
      await run(folder, [PYTHON, '-m', 'pip', 'install', ...offline, '--target', site, PYTHON_CLIENT]);
      env = { ...PROGRAM, ...REAL_SERVER, PYTHONPATH: site };
      withPlugins = [(await provideVirtualEnvironment(PYTHON_TEST_PLUGINS)).path, ...pytest.slice(1)];
    });

    test('runs the examples, and keeps locks while the clock moves', async () => {
      const [tests] = await codeBlocks('testing.md', 'python');
      const path = await project('plain', { 'test_a.py': tests, 'test_b.py': MOVED_CLOCKS });
      expect(await run(path, withPlugins, env)).toMatch(/\b\d+ passed in/);
    });

    test.for([[[]], [['-n', '2']]])("points Django's settings at its service, with %j", async ([flags]) => {
      const [settings] = await codeBlocks('testing.md', 'toml');
      const path = await project('django', { 'pyproject.toml': settings, ...DJANGO_APPLICATION });
      expect(await run(path, [...withPlugins, '--ds', 'settings', ...flags], env)).toMatch(/\b\d+ passed in/);
    });

    test('runs no test if something has replaced the address', async () => {
      const path = await project('replaced', {
        'pyproject.toml': (await codeBlocks('testing.md', 'toml'))[0],
        'test_a.py': `import os\nos.environ["HOLDFAST_URL"] = "${REAL_SERVER.HOLDFAST_URL}"\ndef test_a(): pass`,
      });
      await expect(run(path, pytest, env)).rejects.toThrow('has replaced HOLDFAST_URL');
    });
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
