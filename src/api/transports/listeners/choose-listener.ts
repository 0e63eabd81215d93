/** Chooses the HTTP and WebSocket server for the setting `front`. */
import type { Certificate } from '../../../platform/config/certificate.ts';
import type { Settings } from '../../../platform/config/settings.ts';
import { UnsupportedSystem } from '../../../platform/errors.ts';
import type { Listener, RequestHandler } from './listener.ts';
import { loadUws, REBOUND } from './load-uws.ts';
import { NodeListener } from './node-listener.ts';
import { UwsListener } from './uws-listener.ts';

export interface ChosenListener {
  readonly listener: Listener;
  /** A log message, unless uWebSockets.js was loaded as it is installed. */
  readonly notice?: string;
}

/**
 * @param certificate undefined without TLS
 * @throws UnsupportedSystem when `front` is `uws` and uWebSockets.js does not load
 */
export function chooseListener(
  { front, data }: Pick<Settings, 'front' | 'data'>,
  handler: RequestHandler,
  certificate: Certificate | undefined,
): ChosenListener {
  let reason = 'the setting front is node; with auto, the faster uWebSockets.js is used where it loads';
  try {
    if (front !== 'node') {
      const { uws, isRebound } = loadUws(data);
      const listener = new UwsListener(uws, handler, certificate);
      return isRebound ? { listener, notice: `serving with uWebSockets.js, ${REBOUND}` } : { listener };
    }
  } catch (error) {
    if (front === 'uws' || !(error instanceof UnsupportedSystem)) throw error;
    reason = `the faster ${error.message}`;
  }
  const notice = `serving with node:http and ws, because ${reason}`;
  return { listener: new NodeListener(handler, certificate), notice };
}
