/** The toolchains for the tests and benchmarks of the Python and Go clients. */
import { createHash } from 'node:crypto';
import { mustRun } from '../../../src/cli/dev/programs/provide.ts';
import { type Binary, printsVersion, provide } from '../../../src/cli/dev/programs/provisioner.ts';
import { installed } from '../../../src/cli/dev/programs/sources.ts';
import { requirementOf } from './pinned.ts';
import { cachedInPlace, goTool } from './sources.ts';

const PYTHON_TOOLS = ['websockets', 'hatchling', 'mypy', 'opentelemetry-sdk', 'pytest', 'ruff'];
/** The programs in which the Python client is tested. */
export const PYTHON_HOSTS = [
  'websockets',
  'celery',
  'django',
  'eventlet',
  'fastapi',
  'gevent',
  'gunicorn',
  // gunicorn's gevent worker imports it.
  'packaging',
  'uvicorn',
  // uWSGI as a module, because the program needs a libpython, which not every Python has.
  'pyuwsgi',
];

/** What the tests of applications use beside the client's fixture. */
export const PYTHON_TEST_PLUGINS = [
  'websockets',
  'pytest',
  'django',
  'pytest-django',
  'pytest-xdist',
  'python-dotenv',
  'freezegun',
  'time-machine',
];

/** Returns the interpreter of a virtual environment that has these packages. */
export async function provideVirtualEnvironment(names: readonly string[] = PYTHON_TOOLS): Promise<Binary> {
  const packages = names.map(requirementOf);
  const python = await provide({
    title: 'Python',
    variable: 'HOLDFAST_PYTHON',
    probe: printsVersion(/Python (\d+\.\d+\.\d+)/),
    minVersion: '3.15',
    sources: [installed('python3')],
  });
  const key = createHash('sha256').update(packages.join()).digest('hex').slice(0, 12);
  const name = `python-${python.version}-${key}`;
  const source = cachedInPlace(name, 'bin/python', 'installing it with pip', async (folder) => {
    await mustRun(python.path, ['-m', 'venv', folder]);
    // Without -I, pip skips the packages that it finds on PYTHONPATH.
    await mustRun(`${folder}/bin/python`, ['-I', '-m', 'pip', 'install', '--quiet', ...packages]);
  });
  return provide({ title: packages.join(' '), sources: [{ ...source, version: python.version }] });
}

export function provideGo(): Promise<Binary> {
  const probe = printsVersion(/go(\d+\.\d+[\d.]*)/, ['version']);
  return provide({ title: 'Go', probe, minVersion: '1.27', sources: [installed('go')] });
}

export function provideStaticcheck(): Promise<Binary> {
  const source = goTool('staticcheck', 'honnef.co/go/tools', '/cmd/staticcheck');
  return provide({ title: 'staticcheck', sources: [source] });
}
