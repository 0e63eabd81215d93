/** Encodes text for a listener. */
import { UTF8_BYTES_MAX } from '../../../platform/text-writer.ts';

/** Longer strings get a buffer of their own. */
const SCRATCH_BYTES = 512 * 1024;
const scratch = Buffer.allocUnsafeSlow(SCRATCH_BYTES);

/**
 * Encodes `text` into a shared buffer that is valid until the next call, which is enough because the listener
 * copies what it is given. The listener takes no strings, since uWS sends them as Latin-1.
 */
export function utf8(text: string): Uint8Array {
  if (text.length * UTF8_BYTES_MAX > SCRATCH_BYTES) return Buffer.from(text, 'utf8');
  return new Uint8Array(scratch.buffer, 0, scratch.write(text, 0, 'utf8'));
}
