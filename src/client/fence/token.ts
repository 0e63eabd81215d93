/** Validation of fencing tokens, and the error for a stale writer, shared by all resources. */
import { brand } from '../brand.ts';

/**
 * The token of a writer is lower than one that the resource has seen: the writer no longer holds the
 * lock.
 */
export class StaleTokenError extends Error {
  override name = 'StaleTokenError';
  readonly code = 'stale_fencing_token';
  readonly resource: string;
  readonly fencingToken: number;
  /** The highest token that the resource has seen. */
  readonly highestToken: number;

  constructor(resource: string, fencingToken: number, highestToken: number) {
    super(`${JSON.stringify(resource)} has seen fencing token ${highestToken}, so ${fencingToken} is stale`);
    this.resource = resource;
    this.fencingToken = fencingToken;
    this.highestToken = highestToken;
  }
}

brand(StaleTokenError, 'StaleTokenError');

/**
 * Throws a RangeError for a value that cannot be a fencing token, such as `undefined` from a missing
 * field.
 */
export function checkToken(token: number): void {
  if (Number.isSafeInteger(token) && token >= 1) return;
  const given = typeof token === 'string' ? `the string ${JSON.stringify(token)}` : String(token);
  throw new RangeError(`a fencing token must be an integer from 1 to 2^53 − 1, not ${given}`);
}

/** Keeps the highest token of each resource. */
export interface TokenStore {
  /** Atomically stores `token` if it is the highest so far. Returns the highest token, including `token`. */
  raise(resource: string, token: number): number | Promise<number>;
}
