import type { ErrorCode } from '../platform/errors.ts';

/** The default `detail` of each code: what happened, and what the client can do. */
export const ERROR_DETAILS: Readonly<Record<ErrorCode, string>> = {
  bad_request: 'The request is malformed; see errors for the fields.',
  unauthenticated: 'This service needs an API key in the header: Authorization: Bearer <key>.',
  forbidden: 'This API key does not allow this request.',
  not_found: 'There is no such path.',
  method_not_allowed: 'This path does not support this method.',
  lock_held: 'Another client holds the lock. Try again after retryAfterMs.',
  wait_timeout: 'The lock did not become free within waitMs. The request has left the queue.',
  mode_conflict: 'The lock is in use in another mode or with another limit.',
  session_bound: 'The claim lasts as long as its session. Renew the session instead.',
  cancelled: 'The wait was cancelled.',
  cancelled_by_admin:
    'An admin has cancelled this wait. Release the locks that the call holds before you try again.',
  already_succeeded: 'This firing has succeeded, so it must not run again. Nothing was granted.',
  not_held: 'No claim on this lock has this token: it has expired, was released, or never existed.',
  session_ended: 'The session has ended together with its locks, or it never existed.',
  too_large: 'The request is too large.',
  unsupported_media_type: 'The body must be application/json in UTF-8.',
  idempotency_mismatch:
    'This token or Idempotency-Key belongs to a claim with a different mode, limit, permits, session or firing, or to another client. ' +
    'Use a new one for each attempt.',
  rate_limited: 'Too many requests. Try again after retryAfterMs.',
  quota_exceeded: 'The quota is exhausted. Nothing was changed.',
  queue_full: 'The queue of this lock is full. Try again after retryAfterMs.',
  shard_unavailable: 'The shard of this lock is not responding. Nothing was changed; try again.',
  overloaded: 'Too many requests are waiting. Nothing was changed; try again later.',
  moving: 'The slot of this lock has no owner at the moment. Nothing was changed; try again.',
  draining: 'This process is shutting down. Nothing was changed; try another one.',
  outcome_unknown:
    'The shard did not respond in time, so the request may have taken effect. Retry it with the same lockToken.',
  shards_refused: 'This change to the shards is not possible right now. Nothing was changed.',
  shards_changed: 'The shards were changed in the meantime. Review their current state and try again.',
  wrong_cluster:
    'The header Holdfast-Cluster names another cluster than that of this response. Nothing was done; use another address.',
  mixed_versions:
    'The request uses a feature of this release, but the upgrade is not final: an older process runs, or one with ' +
    '--allow-rollback. Nothing was changed; "upgrade" in GET /v1/cluster names the cause.',
  internal: 'Unexpected error in Holdfast. The log has the details under this request id.',
  not_owner: 'Another process owns the slot of this lock.',
};
