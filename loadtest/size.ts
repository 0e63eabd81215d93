/** Chooses a run's numbers of sockets, names and clients, and the size of its frames. */
import { ConfigError } from '../src/platform/config/error.ts';
import { HTTP_SOCKETS, type LoadFlags, NAMES, OPS_PER_FRAME, SOCKETS } from './flags.ts';
import { readNames } from './names.ts';
import { slackOfOneOp } from './schedule/demand.ts';
import { settleSecondsOf } from './schedule/knee.ts';
import { opsUntil, secondsOf } from './schedule/rate.ts';
import { isForFrames, type LoadSettings } from './settings.ts';
import { cycleSecondsOf, hasSetup, heldAfter, namesAtOnce } from './steps.ts';
import { TOLERANCE } from './verdict/delivery.ts';

/** The default number of clients of the general engine. */
const CLIENTS = 4_096;
/** By default, a setup gets no more names than it can acquire in this time. */
const SETUP_SECONDS = 5;

export type Size = Pick<LoadSettings, 'sockets' | 'opsPerFrame' | 'names' | 'clients'>;
type Load = Pick<LoadSettings, 'workload' | 'protocol' | 'profile' | 'stretches' | 'inFlight' | 'setupRate'>;

export function sizeOf(flags: LoadFlags, load: Load): Size {
  const { workload, protocol, setupRate = Infinity } = load;
  const { defaults, parts } = workload;
  const users = parts.filter(({ pool }) => pool === undefined);
  const isPrivate = workload.popularity === 'own' && users.length > 0;
  const { processes = 1, namesFile } = flags;
  const sockets = flags.sockets ?? defaults.sockets ?? (protocol === 'http' ? HTTP_SOCKETS : SOCKETS);
  const opsPerFrame = frameOf(flags, load);
  const usual = parts.some(({ before }) => heldAfter(before) > 0)
    ? Math.min(NAMES, Math.ceil(setupRate * SETUP_SECONDS))
    : NAMES;
  const atOnce = namesAtOnce(users);
  const isFast = isForFrames(load);
  if (namesFile !== undefined) {
    if (users.length < parts.length)
      throw new ConfigError('--names-file is for workloads whose parts have no "names" or "popularity"');
    const { length } = readNames(namesFile);
    const wanted = flags.names ?? Math.min(length, defaults.names ?? Infinity);
    const sharers = flags.shareNames ? 1 : processes;
    const needed = Math.max(wanted, atOnce * sharers);
    if (length < needed)
      throw new ConfigError(`${namesFile}: the names file has ${length} names; needed: ${needed}`);
    const each = Math.floor(needed / sharers);
    const frame = isFast ? Math.min(opsPerFrame, each) : opsPerFrame;
    const clientsMax = isPrivate ? Math.floor(each / atOnce) * processes : Infinity;
    const clients = Math.min(flags.clients ?? defaults.clients ?? CLIENTS, clientsMax);
    return { sockets, opsPerFrame: frame, names: sharers * (isFast ? each - (each % frame) : each), clients };
  }
  const names = flags.names ?? defaults.names ?? usual;
  const usualClients = Math.min(isPrivate ? Math.ceil(names / atOnce) : usual, CLIENTS);
  const clients = Math.max(
    flags.clients ?? defaults.clients ?? usualClients,
    hasSetup(workload) ? parts.length * processes : 1,
  );
  const namesMin = isPrivate && !isFast ? Math.ceil(clients / processes) * processes * atOnce : 1;
  return { sockets, opsPerFrame, names: Math.max(names, namesMin), clients };
}

/** A prepared frame is sent whole, so at a low rate it must be small enough to follow that rate. */
function frameOf(flags: LoadFlags, load: Load): number {
  const { workload, protocol, profile, stretches, inFlight } = load;
  const { processes = 1 } = flags;
  if (protocol === 'http') return 1;
  const given = flags.opsPerFrame ?? workload.defaults.opsPerFrame;
  if (!isForFrames(load)) return given ?? OPS_PER_FRAME;
  if (inFlight !== undefined) {
    const each = Math.ceil(inFlight / processes);
    return Math.ceil(each / Math.ceil(each / (given ?? OPS_PER_FRAME)));
  }
  const judged =
    profile === 'step'
      ? stretches.map((step) => step.from * (step.seconds - settleSecondsOf(step, cycleSecondsOf(workload))))
      : [opsUntil(stretches, secondsOf(stretches))];
  // Half of the tolerance is left for the ops that are still in flight at the end.
  const fitting = Math.floor(((TOLERANCE / 2) * Math.min(...judged)) / processes / slackOfOneOp(workload));
  return given ?? Math.max(1, Math.min(OPS_PER_FRAME, fitting));
}
