/** Derives a reason from the error messages of Node, OpenSSL and etcd, which have no codes in common. */
import type { ShardReason } from '../../store.ts';

/** The first match is used. */
const REASONS: readonly (readonly [RegExp, ShardReason])[] = [
  [/database space exceeded/, 'full'],
  [/invalid user ID or password|invalid auth token|auth store is old/, 'wrong_password'],
  [/user name is empty/, 'login_required'],
  [/request is too large|message larger than max|HTTP status 413/, 'too_large'],
  [/HTTP status (429|502|503|504)/, 'unavailable'],
  [/permission denied/, 'not_allowed'],
  [/not supported for learner/, 'learner'],
  [/cluster ID mismatch/, 'wrong_cluster'],
  [
    /no leader|leader changed|previous leader failure|unhealthy cluster|etcdserver: request timed out/,
    'no_quorum',
  ],
  [/certificate|altnames|unknown ca\b|key values mismatch/i, 'certificate'],
  [/ENOTFOUND|EAI_AGAIN/, 'name_not_found'],
  [/ECONNREFUSED/, 'refused'],
  [
    /wrong version number|packet length too long|Protocol error|not understood|HTTP status|Received HTTP/i,
    'not_understood',
  ],
  [/ETIMEDOUT|EHOSTUNREACH|ENETUNREACH|within \d+ ms|does not respond|deadline exceeded/i, 'no_answer'],
  [/gRPC status 14\b/, 'unavailable'],
];

export function reasonOf(message: string): ShardReason {
  return REASONS.find(([pattern]) => pattern.test(message))?.[1] ?? 'other';
}
