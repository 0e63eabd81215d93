/** Tells a server that lacks a call from one that finds the call invalid. */
import { type HoldfastError, tooOld } from '../errors.ts';
import * as Op from '../protocol/ops.ts';
import type { OpResponse } from '../protocol/response.ts';
import type { Call } from './call.ts';
import type { Link } from './link.ts';

/** Every server since 0.12.0 reports a restore, even if it is 0. */
export function lackOf(link: Link, call: Call, { status }: OpResponse): HoldfastError | undefined {
  const feature =
    link.restore === undefined && (status === 400 || status === 405) && newFeatureOf(link, call);
  return feature ? tooOld(feature, link.url) : undefined;
}

function newFeatureOf({ lacksEvents }: Link, { op, params }: Call): string | undefined {
  if (params.firing) return 'once';
  if (op === Op.adopt) return 'adopt';
  return lacksEvents && op >= Op.sessionOpen && op <= Op.sessionEnd ? 'sessions over HTTP' : undefined;
}
