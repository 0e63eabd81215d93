/** Chooses the HTTP and WebSocket server for the setting `front`. */
import type { Certificate } from '../../../platform/config/certificate.ts';
import type { Settings } from '../../../platform/config/settings.ts';
import { UnsupportedSystem } from '../../../platform/errors.ts';
import type { Listener, RequestHandler } from './listener.ts';
import { loadUws } from './load-uws.ts';
import { NodeListener } from './node-listener.ts';
import { UwsListener } from './uws-listener.ts';

export interface ChosenListener {
  readonly listener: Listener;
  /** A log message, set if the slower listener was chosen. */
  readonly notice?: string;
}

/**
 * @param certificate undefined without TLS
 * @throws UnsupportedSystem when `front` is `uws` and uWebSockets.js does not load
 */
export function chooseListener(
  front: Settings['front'],
  handler: RequestHandler,
  certificate: Certificate | undefined,
): ChosenListener {
  let reason = 'the setting front is node; with auto, the faster uWebSockets.js is used where it loads';
  try {
    if (front !== 'node') return { listener: new UwsListener(loadUws(), handler, certificate) };
  } catch (error) {
    if (front === 'uws' || !(error instanceof UnsupportedSystem)) throw error;
    reason = `the faster ${error.message}`;
  }
  const notice = `serving with node:http and ws, because ${reason}`;
  return { listener: new NodeListener(handler, certificate), notice };
}
