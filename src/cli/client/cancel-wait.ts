/** `holdfast cancel-wait`: makes the waits of one owner for one lock fail. */
import { badRequest } from '../../client/errors.ts';
import { changedPathMessage, lockPath } from '../../client/transport/lock-path.ts';
import type { Cancelled, LockState } from '../../protocol/responses.ts';
import { ClusterReader } from './cluster-reader.ts';
import { isTerminal, writeJson } from './output.ts';
import { withinRateLimit } from './retries.ts';
import { noticeLine, type ServiceFlags } from './service.ts';
import { quoted } from './text.ts';

export interface CancelWaitFlags extends ServiceFlags {
  readonly owner: string;
  readonly reason: string;
}

export async function cancelWait(name: string, flags: CancelWaitFlags): Promise<void> {
  const { owner, reason } = flags;
  const reader = new ClusterReader(flags);
  const path = lockPath(name);
  // The read finds a server that responds, and shows that the path leads to this lock.
  const state = await withinRateLimit(() => reader.read<LockState>(path));
  if (state.name !== name) throw badRequest(changedPathMessage(reader.server.url, name));
  const text = await reader.post(`${path}/cancel-wait`, { owner, reason }, 200);
  const { cancelled } = JSON.parse(text) as Cancelled;
  if (flags.json) writeJson({ cancelled });
  else if (cancelled === 0)
    process.stderr.write(noticeLine(`${quoted(owner)} is not waiting for ${quoted(name)}`));
  else if (isTerminal()) process.stdout.write(`${cancelled} cancelled.\n`);
}
