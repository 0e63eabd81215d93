/** The toolchains for the tests and benchmarks of the Python and Go clients. */
import { createHash } from 'node:crypto';
import { mustRun } from '../../../src/cli/dev/programs/provide.ts';
import { type Binary, printsVersion, provide } from '../../../src/cli/dev/programs/provisioner.ts';
import { goBuild, installed } from '../../../src/cli/dev/programs/sources.ts';
import { cachedInPlace } from './sources.ts';

/** The Python client's only dependency. */
export const WEBSOCKETS = 'websockets==17.4';
const PYTHON_TOOLS = [WEBSOCKETS, 'hatchling==1.33.0', 'mypy==2.5.0', 'pytest==9.2.0', 'ruff==0.17.8'];
/** The programs in which the Python client is tested. */
export const PYTHON_HOSTS = [
  WEBSOCKETS,
  'celery==5.7.0',
  'django==6.1.4',
  'eventlet==0.41.4',
  'fastapi==0.171.0',
  'gevent==26.9.0',
  'gunicorn==27.0.1',
  // gunicorn's gevent worker imports it.
  'packaging==26.4',
  'uvicorn==0.59.1',
  // uWSGI as a module, because the program needs a libpython, which not every Python has.
  'pyuwsgi==2.0.31',
];

/** Returns the interpreter of a virtual environment that has these packages. */
export async function provideVirtualEnvironment(packages: readonly string[] = PYTHON_TOOLS): Promise<Binary> {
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
  const source = goBuild('staticcheck', '0.8.2', 'honnef.co/go/tools/cmd/staticcheck');
  return provide({ title: 'staticcheck', sources: [source] });
}
