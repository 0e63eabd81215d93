/** Fencing tokens as every resource here checks them, and the error of a late writer. */

/** The token of a writer is lower than one that the resource has seen: the writer no longer holds the lock. */
export class StaleTokenError extends Error {
  override name = 'StaleTokenError';
  readonly code = 'stale_fencing_token';
  readonly resource: string;
  readonly fencingToken: number;
  /** The highest token that the resource has seen. */
  readonly highestToken: number;

  constructor(resource: string, fencingToken: number, highestToken: number) {
    super(
      `${JSON.stringify(resource)} has seen fencing token ${highestToken}: ${fencingToken} comes too late`,
    );
    this.resource = resource;
    this.fencingToken = fencingToken;
    this.highestToken = highestToken;
  }
}

/** Throws a RangeError for anything that no lock was ever granted with, as `undefined` from a forgotten field. */
export function checkToken(token: number): void {
  if (Number.isSafeInteger(token) && token >= 1) return;
  const given = typeof token === 'string' ? `the string ${JSON.stringify(token)}` : String(token);
  throw new RangeError(`a fencing token is a whole number from 1 to 2^53 − 1, not ${given}`);
}

/** Keeps the highest token of each resource. */
export interface TokenStore {
  /**
   * Remembers `token` if it is higher than all before it, in one atomic step.
   * Gives the highest token, `token` included.
   */
  raise(resource: string, token: number): number | Promise<number>;
}
