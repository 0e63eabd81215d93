/** The toolchains for the tests and benchmarks of the Python and Go clients. */
import { createHash } from 'node:crypto';
import { mustRun } from '../../../src/cli/dev/programs/provide.ts';
import { type Binary, printsVersion, provide } from '../../../src/cli/dev/programs/provisioner.ts';
import { goBuild, installed } from '../../../src/cli/dev/programs/sources.ts';
import { cachedInPlace } from './sources.ts';
import { provideTool } from './table.ts';

/** The Python client's only dependency. */
export const WEBSOCKETS = 'websockets==17.4';
const PYTEST = 'pytest==9.2.0';
const PYTHON_TOOLS = [WEBSOCKETS, 'hatchling==1.33.0', 'mypy==2.5.0', PYTEST, 'ruff==0.17.8'];
/** The programs in which the Python client is tested. pip compiles uWSGI. */
export const PYTHON_HOSTS = [
  WEBSOCKETS,
  'celery==5.7.0',
  'django==5.2.20',
  'eventlet==0.41.4',
  'fastapi==0.168.5',
  'gevent==26.9.0',
  'gunicorn==27.0.1',
  // gunicorn's gevent worker imports it.
  'packaging==26.4',
  'uvicorn==0.58.0',
  'uwsgi==2.0.31',
];

/** Returns the interpreter of a virtual environment that has these packages. */
export async function provideVirtualEnvironment(packages: readonly string[] = PYTHON_TOOLS): Promise<Binary> {
  const python = await provide({
    title: 'Python',
    variable: 'HOLDFAST_PYTHON',
    probe: printsVersion(/Python (\d+\.\d+\.\d+)/),
    // The pinned packages need it. The client itself runs on 3.10.
    minVersion: '3.11',
    sources: [installed('python3')],
  });
  return provideEnvironmentOf(python, packages);
}

/** The oldest or the newest Python and websockets that the client allows, with pytest. */
export async function providePythonAt(end: 'oldest' | 'newest'): Promise<Binary> {
  const websockets = end === 'oldest' ? 'websockets==15.0' : WEBSOCKETS;
  return provideEnvironmentOf(await provideTool(`python-${end}`), [websockets, PYTEST]);
}

function provideEnvironmentOf(python: Binary, packages: readonly string[]): Promise<Binary> {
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
  // staticcheck and redsync need 1.26. The client itself builds with 1.23.
  return provide({ title: 'Go', probe, minVersion: '1.26', sources: [installed('go')] });
}

export function provideStaticcheck(): Promise<Binary> {
  const source = goBuild('staticcheck', '0.8.2', 'honnef.co/go/tools/cmd/staticcheck');
  return provide({ title: 'staticcheck', sources: [source] });
}
