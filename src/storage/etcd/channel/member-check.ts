/**
 * Checks whether a member can serve. `Maintenance/Status` shows that in one call, but etcd 3.4.42+,
 * 3.5.28–3.5.31 and 3.6.0–3.6.11 restrict it to the role root. For other users, reading a key gives the
 * same information.
 */
import { decodeResponse, EtcdError, isDenied } from '../grpc/failure.ts';
import { clusterOf, decodeMember, encodeEmpty } from '../grpc/messages.ts';
import { Method } from '../grpc/methods.ts';
import { encodeProbe } from '../grpc/rare-messages.ts';
import type { Session } from './session.ts';

export interface MemberState {
  readonly cluster: string;
  readonly hasLeader: boolean;
  readonly isLearner: boolean;
}

/** Rejects with a ShardError. A learner that denies its status rejects with the reason `learner`. */
export async function readMemberState(
  session: Session,
  token: string,
  timeoutMs: number,
): Promise<MemberState> {
  const { label } = session.address;
  try {
    const status = await session.call(Method.status, token, [encodeEmpty()], timeoutMs);
    const { cluster, leader, isLearner } = decodeResponse(decodeMember, status, label);
    return { cluster, hasLeader: leader !== 0n, isLearner };
  } catch (error) {
    if (!isDenied(error)) throw error;
  }
  session.isStatusDenied = true;
  const read = async (hasLeader: boolean): Promise<MemberState> => {
    const request = encodeProbe({ serializable: !hasLeader });
    const page = await session.call(Method.range, token, request, timeoutMs, hasLeader);
    return { cluster: decodeResponse(clusterOf, page, label), hasLeader, isLearner: false };
  };
  try {
    return await read(true);
  } catch (error) {
    if (!(error instanceof EtcdError) || !error.message.includes('etcdserver: no leader')) throw error;
    return read(false);
  }
}
