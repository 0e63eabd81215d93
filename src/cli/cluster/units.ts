/** Starts and watches the units of deploy/systemd. */
import { once } from 'node:events';
import { globSync } from 'node:fs';
import { connect } from 'node:net';
import { join } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import { withoutBrackets } from '../../platform/config/urls/address.ts';
import { parseVariables } from '../doctor/unit.ts';
import { FILES, installed } from './machine-files.ts';
import type { Identity } from './machine-folder.ts';
import { PORTS } from './machines.ts';
import { HOME, mustRun, run, unavailable } from './system.ts';
import { variablesIn } from './variables.ts';

export const UNITS = { etcd: 'holdfast-etcd.service', holdfast: 'holdfast.service' } as const;
/** The units' StateDirectory. */
export const DATA_FOLDERS = { etcd: '/var/lib/holdfast-etcd', holdfast: '/var/lib/holdfast' } as const;
/** While this file exists, etcd's unit doesn't start without data. The unit writes it once the member has joined. */
export const JOINED = installed('etcd-joined');

/** A wrong setting ends a process before it listens, and wrong data soon afterwards. */
const WATCHED_MS = 2_000;
const LISTENING_MS_MAX = 120_000;
const WATCH_EVERY_MS = 200;
const CONNECT_MS = 2_000;

interface Listener {
  readonly host: string;
  readonly port: number;
}

export const unitPath = (unit: string): string => `${HOME}/deploy/systemd/${unit}`;
export const hasEtcdData = (): boolean => globSync(`${DATA_FOLDERS.etcd}/member/wal/*.wal`).length > 0;

const unitsOf = ({ isMember }: Identity): string[] =>
  isMember ? [UNITS.etcd, UNITS.holdfast] : [UNITS.holdfast];

/** Returns where the machine's Holdfast listens. */
export function listenerOf({ path, host }: Identity): Listener {
  const { HOLDFAST_HOST, HOLDFAST_PORT } = variablesIn(join(path, FILES.holdfastEnv));
  return { host: HOLDFAST_HOST || host, port: Number(HOLDFAST_PORT || PORTS.holdfast) };
}

export async function isListening({ host, port }: Listener): Promise<boolean> {
  const socket = connect({ host: withoutBrackets(host), port, signal: AbortSignal.timeout(CONNECT_MS) });
  try {
    await once(socket, 'connect');
    return true;
  } catch {
    return false;
  } finally {
    socket.destroy();
  }
}

/**
 * Resolves once Holdfast listens, and no unit has ended or restarted. systemd itself reports success as soon as a
 * program has begun.
 *
 * @param machine as installed
 * @throws CommandError
 */
export async function startUnits(machine: Identity): Promise<void> {
  const units = unitsOf(machine);
  mustRun('systemctl', ['enable', '--now', ...units.map(unitPath)]);
  const first = units.map(mainPidOf);
  const listener = listenerOf(machine);
  const failure = (unit: string, what: string): Error =>
    unavailable(
      `${unit} ${what}. journalctl -u ${unit} shows why. Fix the cause in ${machine.path}, and run this command again`,
    );
  const deadline = performance.now() + LISTENING_MS_MAX;
  for (let listeningAt = Infinity; ; await pause(WATCH_EVERY_MS)) {
    const now = performance.now();
    const ended = units.find((unit, i) => first[i] === 0 || mainPidOf(unit) !== first[i]);
    if (ended !== undefined) throw failure(ended, 'does not stay up');
    if (now >= listeningAt + WATCHED_MS) return;
    if (listeningAt < Infinity) continue;
    if (await isListening(listener)) listeningAt = performance.now();
    else if (now >= deadline) throw failure(UNITS.holdfast, `does not listen on port ${listener.port}`);
  }
}

export function stoppedUnits(machine: Identity): string[] {
  return unitsOf(machine).filter((unit) => mainPidOf(unit) === 0);
}

/** Returns 0 if the unit's program doesn't run. */
function mainPidOf(unit: string): number {
  return Number(
    parseVariables(run('systemctl', ['show', '--property=MainPID', unit]).output)['MainPID'] ?? 0,
  );
}
