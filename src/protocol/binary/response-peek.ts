/** Reads single fields of a response (response.ts), for code that relays responses without parsing them. */
import { RESPONSE_HEAD_BYTES, Section } from './response.ts';
import { type ByteSource, readU64 } from '../bytes.ts';

export const RESPONSE_CODE_AT = 10;
const SECTIONS_AT = 11;
/** Offset of the revision in a response that begins with the state section. */
const REVISION_AT = RESPONSE_HEAD_BYTES + 8;

/** Whether the response at `at` reports a claim that is held. */
export function isClaim({ view }: ByteSource, at: number): boolean {
  return (
    view.getUint8(at + RESPONSE_CODE_AT) === 0 && (view.getUint8(at + SECTIONS_AT) & Section.claim) !== 0
  );
}

/** The revision in the response at `at`, whose first section must be the state of a lock. */
export function stateRevision({ view }: ByteSource, at: number): number {
  return readU64(view, at + REVISION_AT);
}
