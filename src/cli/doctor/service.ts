/**
 * Checks the installed service, by running the doctor again with the unit's user, folder and environment. That
 * takes a new process, because Node reads variables such as NODE_EXTRA_CA_CERTS only at its start.
 */
import { execFileSync, spawnSync } from 'node:child_process';
import { userInfo } from 'node:os';
import { environmentName, type Flags, SETTINGS } from '../../platform/config/settings.ts';
import { Check, type Finding } from '../../platform/finding.ts';
import { UNIT_STOP_MS } from './supervisor.ts';
import { environmentOf, findUnit, type Unit, UNIT_NAME } from './unit.ts';

const check = new Check('service', UNIT_NAME);
/** Keeps the second doctor from starting a third, if the unit has no settings. */
const SECOND_RUN = 'HOLDFAST_DOCTOR_AS_SERVICE';
/** A shell may have these for other commands, so they don't describe a server. */
const SHARED_SETTINGS = ['cluster-id', 'log', 'log-level'];
/** setpriv starts as root, and the service's user may be able to put PATH or LD_PRELOAD into the unit's files. */
const PASSED_ON = /^(HOLDFAST|NODE|UV|SSL|OPENSSL|GRPC|OTEL|AWS)_/;

/** Returns the installed service, unless the user has described another setup. */
export async function serviceToCheck(flags: Flags): Promise<Unit | undefined> {
  const variables = ['config', 'postgres', 's3', ...SETTINGS.map(({ name }) => name)]
    .filter((name) => !SHARED_SETTINGS.includes(name))
    .map(environmentName);
  if (Object.keys(flags).length > 0 || [SECOND_RUN, ...variables].some((name) => process.env[name]))
    return undefined;
  return findUnit();
}

export function checkService(unit: Unit, offline: boolean): Finding[] {
  if (!unit.command.endsWith(' serve')) {
    const fix = "run holdfast doctor with the unit's flags, environment and user";
    return [check.fail('not checked, because its command is not a plain holdfast serve', fix)];
  }
  try {
    // systemd reads the files as root too.
    const variables = Object.entries(environmentOf(unit)).filter(([name]) => PASSED_ON.test(name));
    const environment = {
      ...Object.fromEntries(variables),
      [SECOND_RUN]: 'true',
      [UNIT_STOP_MS]: unit.stopMs?.toString(),
    };
    const message = `${unit.state}; checking its settings as the user ${unit.user}`;
    return [
      offline || unit.state === 'active'
        ? check.ok(message)
        : check.warn(message, 'start it, or look for the cause with journalctl -u holdfast'),
      ...runAgain(unit, environment, offline),
    ];
  } catch (error) {
    return [
      check.failed(error, 'run the installed holdfast doctor with sudo, or pass the settings to check'),
    ];
  }
}

/**
 * Returns the words that run a command as the unit's user; root would pass every check of permissions. Debian's
 * Node disables `process.setuid`, and the `uid` option of `spawn` drops the user's other groups.
 */
function asUserOf({ user, group }: Unit): string[] {
  const idOf = (flag: string): number => Number(execFileSync('id', [flag, user], { stdio: 'pipe' }));
  const { uid } = userInfo();
  if (uid === idOf('-u')) return [];
  if (uid !== 0) throw new Error(`not checked, because it runs as the user ${user}`);
  return ['setpriv', `--reuid=${user}`, `--regid=${group ?? idOf('-g')}`, '--init-groups'];
}

function runAgain(unit: Unit, env: NodeJS.ProcessEnv, offline: boolean): Finding[] {
  const [program, ...args] = [...asUserOf(unit), process.execPath, process.argv[1], 'doctor', '--json'];
  if (offline) args.push('--offline');
  const options = { cwd: unit.folder, env, encoding: 'utf8', maxBuffer: Infinity } as const;
  const { error, signal, stdout, stderr } = spawnSync(program, args, options);
  if (!stdout) throw new Error(`its checks did not run: ${error?.message ?? signal ?? stderr.trim()}`);
  return (JSON.parse(stdout) as { checks: Finding[] }).checks;
}
