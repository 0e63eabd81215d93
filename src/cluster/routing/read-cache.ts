import { KindFlag, type Op } from '../../platform/op.ts';

/** Serves cached reads. */
export interface ReadCache {
  /**
   * Offers the cache a read for a slot that another process owns. Returns true if the cache will
   * respond, and false if the read must go to the owner.
   */
  take(op: Op): boolean;
  /** Like `take`, for a slot that a worker of this process owns. May redirect the worker's response. */
  takeOwn(op: Op): boolean;
}

/** Verifies responses to cached reads. */
export interface ReadChecker {
  /** Called before a cached read goes to a worker of this process. May redirect the response. */
  watch(op: Op): void;
}

/** Without a cache, a cached read is served as a strong read. */
export const NO_READ_CACHE: ReadCache = {
  take(op) {
    op.set(KindFlag.cached, false);
    return false;
  },
  takeOwn: () => false,
};
