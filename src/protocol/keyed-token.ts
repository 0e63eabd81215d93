/**
 * Derives the lock token for an `Idempotency-Key`. The same principal, lock and key
 * always give the same token, in every process. Nobody can compute it without the secret
 * of the cluster.
 *
 *   token := first 16 bytes of HMAC-SHA-256(secret, principal 00 key-of-the-lock 00 Idempotency-Key)
 *
 * The only zero byte inside the three parts is the one after the namespace in the key of
 * the lock. So different parts never give the same input.
 */
import { createHmac } from 'node:crypto';
import { UUID_BYTES } from './field-checks.ts';

const ZERO = Uint8Array.of(0);

export class KeyedTokens {
  private readonly secret: Uint8Array;

  /** @param secret the same in all processes of the cluster, and after restarts */
  constructor(secret: Uint8Array) {
    this.secret = secret;
  }

  /** @param lockKey namespace and name, as in an op */
  token(principal: Uint8Array, lockKey: Uint8Array, idempotencyKey: Uint8Array): Uint8Array {
    // One update, because each is a call into OpenSSL.
    const input = Buffer.concat([principal, ZERO, lockKey, ZERO, idempotencyKey]);
    return createHmac('sha256', this.secret).update(input).digest().subarray(0, UUID_BYTES);
  }
}
