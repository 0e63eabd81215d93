/** `holdfast cancel-wait`: makes one wait for a lock fail, or all waits of one owner. */
import { badRequest } from '../../client/errors.ts';
import { changedPathMessage, lockPath } from '../../client/transport/lock-path.ts';
import type { Cancelled, LockState } from '../../protocol/responses.ts';
import { ClusterReader } from './cluster-reader.ts';
import { isTerminal, writeJson, writeTable } from './output.ts';
import { withinRateLimit } from './retries.ts';
import { noticeLine, type ServiceFlags } from './service.ts';
import { quoted } from './text.ts';

export interface CancelWaitFlags extends ServiceFlags {
  readonly waitId?: number;
  readonly owner?: string;
  readonly reason: string;
}

export async function cancelWait(name: string, flags: CancelWaitFlags): Promise<void> {
  const { waitId, owner, reason } = flags;
  if (waitId === undefined && owner === undefined)
    throw badRequest('give --wait-id or --owner, as holdfast blocked shows them');
  const reader = new ClusterReader(flags);
  const path = lockPath(name);
  // The read finds a server that responds, and shows that the path leads to this lock.
  const state = await withinRateLimit(() => reader.read<LockState>(path));
  if (state.name !== name) throw badRequest(changedPathMessage(reader.server.url, name));
  const text = await reader.post(`${path}/cancel-wait`, { waitId, owner, reason }, 200);
  const result = JSON.parse(text) as Cancelled;
  if (flags.json) return writeJson(result);
  if (result.cancelled === 0) {
    const notice = waitId === undefined ? `${quoted(owner!)} is not waiting` : `no wait ${waitId} remains`;
    return void process.stderr.write(noticeLine(`${notice} for ${quoted(name)}`));
  }
  writeWaits(result.waits);
  if (isTerminal()) process.stdout.write(`${result.cancelled} cancelled.\n`);
}

function writeWaits(waits: Cancelled['waits']): void {
  const columns = waits.some(({ principal }) => principal !== undefined) ? 3 : 2;
  writeTable({
    header: ['WAIT ID', 'WAITER', 'PRINCIPAL'].slice(0, columns),
    rows: waits.map(({ waitId, owner, principal = '' }) =>
      [String(waitId), owner, principal].slice(0, columns),
    ),
  });
}
