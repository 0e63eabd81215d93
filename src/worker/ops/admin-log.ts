/** Logs when an admin ends what others hold or await, so that this leaves a trace without an audit trail too. */
import { Kind, KindFlag, type Op } from '../../platform/op.ts';
import { decodeText } from '../../protocol/field-checks.ts';
import type { ShardReport } from '../shard/shard-report.ts';

/** Call it when `op` has changed its slot. That is before the commit, so a line may describe a change that was undone. */
export function logIntervention(report: Pick<ShardReport, 'log'>, op: Op): void {
  const isForced = op.kind === Kind.force && !op.has(KindFlag.expires);
  if (!isForced && op.kind !== Kind.cancelWait) return;
  const text = (at: number, length: number): string | undefined =>
    decodeText(op.bytes, at, length) || undefined;
  report.log(
    'info',
    isForced ? 'an admin has forced a release' : 'an admin has cancelled a wait',
    undefined,
    {
      namespace: text(op.keyAt, Math.max(0, op.namespaceLength - 1)),
      lock: text(op.keyAt + op.namespaceLength, op.keyLength - op.namespaceLength),
      ...(isForced
        ? { fencingToken: op.wantedFencingToken || undefined }
        : { waitId: op.waiterNumber, owner: text(op.ownerAt, op.ownerLength) }),
      by: text(op.principalAt, op.principalLength) ?? 'anonymous',
      reason: text(op.metadataAt, op.metadataLength),
    },
  );
}
