/** Which ops and rows the fast path handles. Each function returns the reason against it, or NO_REASON. */
import type { Arena } from '../../../lock/table/arena.ts';
import { NOT_SIMPLE_FLAGS, RowFlag } from '../../../lock/table/row-kinds.ts';
import { permitsAt, timesAt } from '../../../lock/table/row-options.ts';
import { type MaybeReason, NO_REASON, Reason } from '../../../platform/metrics/general-path.ts';
import { Kind, KindFlag, OpFlag } from '../../../platform/op.ts';
import { ContextField } from '../../../protocol/binary/optional-fields.ts';
import { hasExtension, OPTIONS_BYTES_MAX } from '../../../protocol/binary/options.ts';
import { optionalFieldsAt, RecordField } from '../../channel/op-record.ts';

const { FLAGS } = RecordField;
const NOT_SIMPLE = NOT_SIMPLE_FLAGS;
const { options: HAS_LIMIT, bound: BOUND } = RowFlag;
const { BATCH_LENGTH } = ContextField;
const { release: RELEASE, verify: VERIFY } = Kind;
const PLAIN_FLAGS = OpFlag.full | OpFlag.madeToken | OpFlag.forwarded | OpFlag.events;
const RELEASE_FLAGS = PLAIN_FLAGS | KindFlag.sentOnce.bit;

/** `record` is the op's offset in its batch. */
export function reasonOfOp(view: DataView, record: number, kind: number): MaybeReason {
  if (kind > VERIFY) return reasonOfKind(kind);
  const optional = optionalFieldsAt(view, record);
  if (optional !== 0) {
    if (view.getUint8(optional + OPTIONS_BYTES_MAX + BATCH_LENGTH) !== 0) return Reason.atomic_batch;
    if (hasExtension(view, optional)) return Reason.permits;
  }
  const flags = view.getUint8(record + FLAGS) & ~(kind === RELEASE ? RELEASE_FLAGS : PLAIN_FLAGS);
  return flags === 0 ? NO_REASON : reasonOfFlags(kind, flags);
}

/** `at` is the position of the lock's first row in the arena. */
export function reasonOfRow(arena: Arena, at: number, now: number): MaybeReason {
  const flags = arena.flags(at);
  if (flags & NOT_SIMPLE) return reasonOfRowFlags(flags);
  if (flags & HAS_LIMIT && permitsAt(arena, at) !== 1) return Reason.permits;
  const times = flags & BOUND ? timesAt(arena, at) : at;
  return arena.freeAt(times) <= now ? Reason.expired : NO_REASON;
}

function reasonOfKind(kind: number): Reason {
  if (kind === Kind.confirm) return Reason.atomic_batch;
  return kind >= Kind.sessionOpen && kind <= Kind.stubEnd ? Reason.session : Reason.other_op;
}

function reasonOfFlags(kind: number, flags: number): Reason {
  if (kind !== Kind.acquire || flags & OpFlag.firing) return Reason.other_op;
  if (flags & KindFlag.newStub.bit) return Reason.session;
  return flags & KindFlag.keyed.bit ? Reason.idempotency_key : Reason.retry;
}

function reasonOfRowFlags(flags: number): Reason {
  if (flags & RowFlag.contendedLock) return Reason.contended;
  if (flags & RowFlag.pending) return Reason.atomic_batch;
  return flags & RowFlag.keyed ? Reason.idempotency_key : Reason.session;
}
