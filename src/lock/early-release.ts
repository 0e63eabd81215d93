/**
 * Which claims may be released early: reported as released before that is committed. If the commit then fails and the
 * client is gone, the claim stays until it expires, so that must be soon and cost nothing else.
 */
import { LIMITS } from '../platform/limits.ts';
import type { Arena } from './table/arena.ts';
import { lockDelayAt, timesAt } from './table/row-options.ts';

/** `at` is the position of a claim that belongs to no firing. A claim in a session has the session's TTL. */
export function mayEndEarly(arena: Arena, at: number): boolean {
  return arena.ttlMs(timesAt(arena, at)) <= LIMITS.earlyTtlMsMax && lockDelayAt(arena, at) === 0;
}
