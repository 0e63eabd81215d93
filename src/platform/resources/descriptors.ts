/** Notices that the process has run out of file descriptors. Neither listener reports the connections that it drops. */
import { closeSync, openSync } from 'node:fs';
import { devNull } from 'node:os';
import type { Clock, Timer } from '../clock.ts';
import type { Log } from '../log.ts';

const CHECK_MS = 1_000;
/** Near the limit, descriptors come and go. A shortage is over after this many checks without one. */
const CALM_CHECKS = 10;

export function hasFreeDescriptor(): boolean {
  try {
    closeSync(openSync(devNull, 'r'));
    return true;
  } catch (error) {
    return !['EMFILE', 'ENFILE'].includes((error as NodeJS.ErrnoException).code!);
  }
}

/** Logs the beginning and the end of each shortage. */
export function watchDescriptors(clock: Clock, log: Log<'info' | 'warn'>): Timer {
  let calm = CALM_CHECKS;
  const check = (): void => {
    timer = clock.after(CHECK_MS, check);
    if (!hasFreeDescriptor()) {
      if (calm >= CALM_CHECKS)
        log.warn(
          {},
          'out of file descriptors (too many open files), so new connections fail: ' +
            'raise the limit (ulimit -n, LimitNOFILE in systemd), or set a quota on sockets',
        );
      calm = 0;
    } else if (++calm === CALM_CHECKS) log.info({}, 'file descriptors are available again');
  };
  let timer = clock.after(CHECK_MS, check);
  return { cancel: () => timer.cancel() };
}
