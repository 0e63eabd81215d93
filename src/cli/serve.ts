/**
 * Runs the service in this process until a signal or an error ends it, for
 * `holdfast serve` and `holdfast up`.
 *
 *   starting ─► listening ─ SIGTERM, SIGINT ─► draining ─► exit 0
 *      │            │ a part failed               │ a second signal
 *      └─► exit 69, 78 └─► exit 1                  └─► exit 1
 */
import { flushCompileCache } from 'node:module';
import { constants } from 'node:os';
import type { Settings } from '../platform/config/settings.ts';
import { ConfigError } from '../platform/config/error.ts';
import { hasByteOrderMark } from '../platform/config/secret.ts';
import { announceListening, openLog } from '../platform/log.ts';
import { serve, type Server, serveTests, type TestServer } from '../main.ts';
import { FolderLockError } from '../storage/embedded/folder-lock.ts';
import { endTransactions } from '../storage/embedded/open-transactions.ts';
import { ShardError } from '../storage/store.ts';
import { ClusterMismatch } from '../storage/slots/bootstrap.ts';
import { CommandError, Exit, ignoreOutputErrors, onHangup } from './exit.ts';

/** A part of the service failed. The process supervisor should start it again. */
const EXIT_FAILED = 1;

/** How long an exit waits for writes to the embedded shards and the audit log. */
const LAST_WRITES_MS = 2_000;

const BYTE_ORDER_MARK =
  'the cluster key file begins with a byte-order mark, which counts as part of the key: ' +
  'a process whose copy of the file has no mark has a different key and is rejected. ' +
  'Save the file as UTF-8 without a byte-order mark on every host, then restart all processes together';

/**
 * Runs the service, then ends the process. `cleanUp` runs after the service has
 * stopped, or if it did not start.
 *
 * @throws ConfigError, CommandError when it cannot start
 */
export async function runService(
  settings: Settings,
  cleanUp: () => Promise<void> = async () => {},
): Promise<void> {
  ignoreOutputErrors();
  const log = openLog(settings.log, settings.logLevel);
  if (settings.clusterKey !== undefined && hasByteOrderMark(settings.clusterKey))
    log.warn({}, BYTE_ORDER_MARK);
  const end = ending(cleanUp);
  let stopping = false;
  let isReloadDue = false;
  const failed = (error: Error): void => {
    log.fatal(
      { err: error },
      'a part of the service failed; this process exits, and another one can take over its locks',
    );
    void end(EXIT_FAILED);
  };
  process.on('uncaughtException', failed);
  process.on('unhandledRejection', (reason) =>
    failed(reason instanceof Error ? reason : new Error(String(reason))),
  );
  let server: Server | undefined;
  const onSignal = (signal: NodeJS.Signals): void => {
    if (stopping) return void exit(EXIT_FAILED);
    stopping = true;
    if (server === undefined) return void end(128 + constants.signals[signal]);
    log.info({}, `${signal}: finishing open requests, then stopping`);
    server.stop().then(() => end(0), failed);
  };
  process.on('SIGTERM', onSignal);
  process.on('SIGINT', onSignal);
  const reload = (): void => {
    if (server === undefined) isReloadDue = true;
    else server.reload();
  };
  // Both the shell and the kernel may report a closed terminal.
  onHangup(reload, () => void (stopping || onSignal('SIGHUP')));
  try {
    server = await serve(settings, log, failed);
  } catch (error) {
    await cleanUp();
    throw startError(error);
  }
  // Node would write it only at a clean exit.
  flushCompileCache();
  announceListening(settings.log, server.url);
  if (isReloadDue) server.reload();
}

/** Starts the server of `holdfast test-server`. It logs only errors, and a failure ends the process. */
export function startTestServer(settings: Settings): Promise<TestServer> {
  const log = openLog('pretty', 'error');
  const failed = (error: Error): void => {
    log.fatal({ err: error }, 'the test server failed');
    void exit(EXIT_FAILED);
  };
  process.on('uncaughtException', failed);
  return serveTests(settings, log, failed);
}

/** Returns a function that exits the process. Calls after the first one are ignored. */
function ending(cleanUp: () => Promise<void>): (code: number) => Promise<void> {
  let isEnding = false;
  return async (code) => {
    if (isEnding) return;
    isEnding = true;
    await cleanUp().catch(() => undefined);
    await exit(code);
  };
}

export async function exit(code: number): Promise<never> {
  // A write that never ends would block `process.exit`. The stores survive a kill.
  if (!(await endTransactions(LAST_WRITES_MS))) process.kill(process.pid, 'SIGKILL');
  process.exit(code);
}

/** Turns errors that the operator can fix into errors that are shown as one line. */
function startError(error: unknown): unknown {
  if (error instanceof ClusterMismatch) return new ConfigError(error.message);
  if (error instanceof FolderLockError || error instanceof ShardError)
    return new CommandError(Exit.unavailable, error.message, { cause: error });
  if (error instanceof Error && error.message.startsWith('cannot listen')) {
    return new CommandError(Exit.unavailable, error.message, { cause: error });
  }
  return error;
}
