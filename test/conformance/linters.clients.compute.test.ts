/** The linters and type checkers of the Python, Go and Java code. All but ruff keep their results in a cache. */
import { join } from 'node:path';
import { describe, expect, test } from 'vitest';
import { cacheFolder } from '../../src/cli/dev/programs/provide.ts';
import { ROOT } from '../../harness/servers/holdfast.ts';
import { lintJava } from '../../harness/servers/programs/java.ts';
import {
  DRIVERS,
  GO_CLIENT,
  goMissing,
  javaMissing,
  PYTHON,
  PYTHON_CLIENT,
  pythonMissing,
  run,
  staticcheckMissing,
} from './toolchains.ts';

const GO_TELEMETRY = join(GO_CLIENT, 'otelholdfast');
const OTHER_CODE = [import.meta.dirname, join(ROOT, 'bench/alternatives/clients')];

describe.skipIf(pythonMissing)('Python', () => {
  const python = (...args: string[]): Promise<string> => run(PYTHON_CLIENT, [PYTHON, '-m', ...args]);

  test('mypy --strict', () => python('mypy', '--cache-dir', cacheFolder('mypy'), 'src', 'tests', DRIVERS));

  test('ruff', async () => {
    const settings = ['--no-cache', '--config', 'pyproject.toml', '.', ...OTHER_CODE];
    await python('ruff', 'check', ...settings);
    await python('ruff', 'format', '--check', ...settings);
  });
});

describe.skipIf(goMissing)('Go', () => {
  test('gofmt and go vet', async () => {
    expect(await run(ROOT, ['gofmt', '-l', GO_CLIENT, ...OTHER_CODE])).toBe('');
    for (const module of [GO_CLIENT, GO_TELEMETRY, join(DRIVERS, 'go'), join(DRIVERS, 'go/telemetry')])
      await run(module, ['go', 'vet', './...']);
  });

  test.skipIf(staticcheckMissing)('staticcheck', async () => {
    for (const module of [GO_CLIENT, GO_TELEMETRY])
      await run(module, [process.env['HOLDFAST_STATICCHECK']!, './...']);
  });
});

test.skipIf(javaMissing)('Java: javac, Error Prone and google-java-format', lintJava);
