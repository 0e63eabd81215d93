/**
 * The caller of an op: keys of locks begin with the caller's namespace, and a claim
 * belongs to the principal that acquired it.
 */

export const DEFAULT_NAMESPACE = 'default';

/**
 * Neither string has control characters or exceeds its limit (LIMITS.namespaceBytesMax,
 * principalBytesMax).
 */
export interface Caller {
  readonly namespace: string;
  /** Empty when the service runs without API keys. */
  readonly principal: string;
}

/** A caller in the form that ops carry. Created once per API key, not per op. */
export class CallerBytes {
  /** Prefix of lock names in keys: `namespace \0`, or nothing in the namespace `default`. */
  readonly prefix: Uint8Array;
  readonly principal: Uint8Array;
  /** Whether prefix and principal are both empty, so that this caller's ops need no changes. */
  readonly isAnonymous: boolean;

  constructor({ namespace, principal }: Caller) {
    this.prefix = Buffer.from(namespace === DEFAULT_NAMESPACE ? '' : `${namespace}\0`);
    this.principal = Buffer.from(principal);
    this.isAnonymous = this.prefix.length === 0 && this.principal.length === 0;
  }
}

/** The caller of every op in a service without API keys. */
export const ANONYMOUS = new CallerBytes({ namespace: DEFAULT_NAMESPACE, principal: '' });
