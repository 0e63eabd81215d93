/** What `holdfast cluster` needs from the operating system: etcd, systemd and the service's user. */
import { spawnSync } from 'node:child_process';
import { existsSync } from 'node:fs';
import { ETCD_VERSION } from '../dev/programs/table.ts';
import { CommandError, Exit } from '../exit.ts';

export const USER = 'holdfast';
export const HOME = '/opt/holdfast';

/** Where systemd's services find programs. The caller's PATH may have another etcd. */
const SERVICE_PATH = '/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin';
/** Older versions lack some of the unit's flags. */
const ETCD_MINOR_MIN = 6;
/** Stopping Holdfast can take five minutes, and loading a large snapshot longer. */
const PROGRAM_MS_MAX = 1_800_000;

export interface Owner {
  readonly uid: number;
  readonly gid: number;
}

export const unavailable = (message: string): CommandError => new CommandError(Exit.unavailable, message);

export function run(
  program: string,
  args: readonly string[],
): { output: string; problem: string | undefined } {
  const options = { env: { PATH: SERVICE_PATH }, encoding: 'utf8', timeout: PROGRAM_MS_MAX } as const;
  const { error, status, signal, stdout, stderr } = spawnSync(program, args, options);
  if (error !== undefined) return { output: '', problem: error.message };
  return {
    output: stdout,
    problem: status === 0 ? undefined : stderr.trim() || `it ended with ${signal ?? status}`,
  };
}

/** Returns the program's output. @throws CommandError */
export function mustRun(program: string, args: readonly string[]): string {
  const { output, problem } = run(program, args);
  if (problem === undefined) return output;
  throw unavailable(`${program} ${args[0]} failed. Fix the cause, and run this command again: ${problem}`);
}

/** @throws CommandError */
export function checkSystem(): void {
  if (process.platform !== 'linux') throw unavailable('this command needs Linux with systemd');
  if (process.getuid!() !== 0)
    throw new CommandError(Exit.forbidden, 'this command needs root: run it with sudo');
  if (!existsSync('/run/systemd/system'))
    throw unavailable(
      'systemd does not run on this machine. For containers, see docs/operating/kubernetes.md',
    );
  if (!['deploy/systemd', 'dist/cli/main.js'].every((path) => existsSync(`${HOME}/${path}`)))
    throw unavailable(
      `the units run Holdfast from ${HOME}. Unpack the archive there: see docs/operating/deploy.md`,
    );
}

/** @throws CommandError */
export function checkEtcd(): void {
  const { output, problem } = run('etcd', ['--version']);
  const [, version, major, minor] = /etcd Version: ((\d+)\.(\d+)\S*)/.exec(output) ?? [];
  if (Number(major) > 3 || (Number(major) === 3 && Number(minor) >= ETCD_MINOR_MIN)) return;
  const failure = problem?.includes('ENOENT')
    ? 'is not installed'
    : `does not report its version (${problem})`;
  throw unavailable(
    `etcd ${version === undefined ? failure : `${version} is too old`}. The cluster needs 3.${ETCD_MINOR_MIN} or newer, and Debian's package is older. ${etcdDownload()}`,
  );
}

/** @throws CommandError */
export function checkEtcdutl(): void {
  const { problem } = run('etcdutl', ['snapshot', 'restore', '--help']);
  if (problem !== undefined)
    throw unavailable(`etcdutl, which loads the snapshot, does not run (${problem}). ${etcdDownload()}`);
}

function etcdDownload(): string {
  const release = `etcd-v${ETCD_VERSION}-linux-${process.arch === 'x64' ? 'amd64' : process.arch}`;
  return `Install it with:
  curl -fL https://github.com/etcd-io/etcd/releases/download/v${ETCD_VERSION}/${release}.tar.gz |
    sudo tar xz -C /usr/local/bin --no-same-owner --strip-components 1 ${release}/etcd{,ctl,utl}`;
}

/** Creates the service's user, unless it exists. */
export function provideUser(): Owner {
  if (run('id', [USER]).problem !== undefined)
    mustRun('useradd', ['--system', '--user-group', '--shell', '/usr/sbin/nologin', USER]);
  return { uid: Number(mustRun('id', ['-u', USER])), gid: Number(mustRun('id', ['-g', USER])) };
}
