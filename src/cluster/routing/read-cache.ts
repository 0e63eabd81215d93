import { type Op, OpFlag } from '../../platform/op.ts';

/** Answers cached reads. */
export interface ReadCache {
  /** Takes a read of a slot that another process owns. True: it will be answered. False: it is to be sent to the owner. */
  take(op: Op): boolean;
  /** The same for a slot that a worker of this process owns. May change where the worker's answer goes. */
  takeOwn(op: Op): boolean;
}

/** Checks answers to cached reads. */
export interface ReadChecker {
  /** A cached read goes to a worker of this process. May change where its answer goes. */
  watch(op: Op): void;
}

/** Without a cache, cached reads are strong ones. */
export const NO_READ_CACHE: ReadCache = {
  take(op) {
    op.flags &= ~OpFlag.cached;
    return false;
  },
  takeOwn: () => false,
};
