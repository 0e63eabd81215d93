/**
 * Tells a session's stored labels (its owner, then its principal) from damaged ones.
 *
 * Earlier versions stored the right lengths, but took the bytes from `id owner principal`. Such labels
 * begin like the secret session id. The owner cannot be recovered from them, and of the principal only
 * its length.
 *
 * Intact labels can begin like the id too, for example the owner "job-7" with the id "job-7-…". The writer
 * then replaces their first byte with `ESCAPE`. Unlike a new flag, that leaves the record readable for
 * every version.
 */
import { SESSION_KEY } from '../../platform/op.ts';
import type { ClaimSource, RowFields } from '../table/row-fields.ts';

/** Never occurs in UTF-8. */
export const ESCAPE = 0xff;
/** Fills a principal that was lost. Real principals have no control characters. */
const LOST = 0x00;

/** The offset of the id in the key of a session: after the namespace and the marker. */
function sessionIdAt(bytes: Uint8Array, keyAt: number): number {
  return bytes.indexOf(SESSION_KEY, keyAt) + 1;
}

/** Whether the `length` bytes of labels that follow a session's key begin like its id. */
export function beginsLikeId(bytes: Uint8Array, keyAt: number, keyLength: number, length: number): boolean {
  const idAt = sessionIdAt(bytes, keyAt);
  const labelsAt = keyAt + keyLength;
  const compared = Math.min(length, labelsAt - idAt);
  for (let i = 0; i < compared; i++) if (bytes[labelsAt + i] !== bytes[idAt + i]) return false;
  return compared > 0;
}

/**
 * Returns a stored session without damaged labels, or with the escape of intact ones undone. The record itself
 * and its bytes don't change, because they may be copied or read again.
 */
export function withRepairedLabels<Session extends ClaimSource>(session: Session): Session {
  const { bytes, keyAt, keyLength, principalLength } = session;
  const length = session.ownerLength + principalLength;
  const isDamaged = beginsLikeId(bytes, keyAt, keyLength, length);
  if (!isDamaged && (length === 0 || bytes[keyAt + keyLength] !== ESCAPE)) return session;
  const copy = Uint8Array.from(bytes.subarray(keyAt, keyAt + keyLength + length));
  if (isDamaged) copy.fill(LOST, keyLength);
  else copy[keyLength] = copy[sessionIdAt(copy, 0)];
  const ownerLength = isDamaged ? 0 : session.ownerLength;
  const principalAt = keyLength + ownerLength;
  return { ...session, bytes: copy, keyAt: 0, ownerAt: keyLength, ownerLength, principalAt };
}

/** Whether the principal in bytes[at, +length) stands for one that was lost. */
export function isLostPrincipal(bytes: Uint8Array, at: number, length: number): boolean {
  return length > 0 && bytes[at] === LOST;
}

export function hasLostPrincipal(rows: RowFields, row: number): boolean {
  return isLostPrincipal(rows.bytes, rows.principalAt(row), rows.principalLength(row));
}
