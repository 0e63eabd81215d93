/** What `holdfast cluster install` needs from the operating system: etcd, systemd and the service's user. */
import { spawnSync } from 'node:child_process';
import { existsSync, readFileSync } from 'node:fs';
import { ETCD_VERSION } from '../dev/programs/table.ts';
import { CommandError, Exit } from '../exit.ts';
import type { Owner } from './secret-files.ts';

export const USER = 'holdfast';
export const UNITS = ['holdfast-etcd.service', 'holdfast.service'];
/** The units' StateDirectory. */
export const DATA_FOLDERS = ['/var/lib/holdfast-etcd', '/var/lib/holdfast'];

const HOME = '/opt/holdfast';
const UNIT_PATHS = UNITS.map((name) => `${HOME}/deploy/systemd/${name}`);
/** Where systemd's services find programs. The caller's PATH may have another etcd. */
const SERVICE_PATH = '/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin';
/** Older versions lack some of the unit's flags. */
const ETCD_MINOR_MIN = 6;
const PROGRAM_MS_MAX = 120_000;

const unavailable = (message: string): CommandError => new CommandError(Exit.unavailable, message);

function run(program: string, args: readonly string[]): { output: string; problem: string | undefined } {
  const options = { env: { PATH: SERVICE_PATH }, encoding: 'utf8', timeout: PROGRAM_MS_MAX } as const;
  const { error, status, signal, stdout, stderr } = spawnSync(program, args, options);
  if (error !== undefined) return { output: '', problem: error.message };
  return {
    output: stdout,
    problem: status === 0 ? undefined : stderr.trim() || `it ended with ${signal ?? status}`,
  };
}

function mustRun(program: string, args: readonly string[]): string {
  const { output, problem } = run(program, args);
  if (problem === undefined) return output;
  throw unavailable(`${program} ${args[0]} failed. Fix the cause, and run this command again: ${problem}`);
}

/** @throws CommandError */
export function checkSystem(): void {
  if (process.platform !== 'linux') throw unavailable('cluster install needs Linux with systemd');
  checkEtcd();
  if (process.getuid!() !== 0)
    throw new CommandError(Exit.forbidden, 'cluster install needs root: run it with sudo');
  if (!existsSync('/run/systemd/system'))
    throw unavailable(
      'systemd does not run on this machine. For containers, see docs/operating/kubernetes.md',
    );
  if (![...UNIT_PATHS, `${HOME}/dist/cli/main.js`].every((path) => existsSync(path)))
    throw unavailable(
      `the units run Holdfast from ${HOME}. Unpack the archive there: see docs/operating/deploy.md`,
    );
  if (!readFileSync(UNIT_PATHS[0], 'utf8').includes('MEMBERS'))
    throw unavailable(`${HOME} has an older release, whose units can't read these files. Upgrade it first`);
}

function checkEtcd(): void {
  const { output, problem } = run('etcd', ['--version']);
  const [, version, major, minor] = /etcd Version: ((\d+)\.(\d+)\S*)/.exec(output) ?? [];
  if (Number(major) > 3 || (Number(major) === 3 && Number(minor) >= ETCD_MINOR_MIN)) return;
  const failure = problem?.includes('ENOENT')
    ? 'is not installed'
    : `does not report its version (${problem})`;
  const release = `etcd-v${ETCD_VERSION}-linux-${process.arch === 'x64' ? 'amd64' : process.arch}`;
  throw unavailable(
    `etcd ${version === undefined ? failure : `${version} is too old`}. The cluster needs 3.${ETCD_MINOR_MIN} or newer, and Debian's package is older. Install it with:
  curl -fL https://github.com/etcd-io/etcd/releases/download/v${ETCD_VERSION}/${release}.tar.gz |
    sudo tar xz -C /usr/local/bin --no-same-owner --strip-components 1 ${release}/etcd{,ctl,utl}`,
  );
}

/** Creates the service's user, unless it exists. */
export function provideUser(): Owner {
  if (run('id', [USER]).problem !== undefined)
    mustRun('useradd', ['--system', '--user-group', '--shell', '/usr/sbin/nologin', USER]);
  return { uid: Number(mustRun('id', ['-u', USER])), gid: Number(mustRun('id', ['-g', USER])) };
}

export function startUnits(): void {
  mustRun('systemctl', ['enable', '--now', ...UNIT_PATHS]);
}

export function stoppedUnits(): string[] {
  return UNITS.filter((unit) => run('systemctl', ['is-active', '--quiet', unit]).problem !== undefined);
}
