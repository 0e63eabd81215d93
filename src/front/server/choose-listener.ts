/** Chooses the HTTP and WebSocket server for the setting `front`. */
import type { Certificate } from '../../config/certificate.ts';
import type { Settings } from '../../config/settings.ts';
import { UnsupportedSystem } from '../../errors.ts';
import type { Listener, RequestHandler } from './listener.ts';
import { loadUws } from './load-uws.ts';
import { NodeListener } from './node-listener.ts';
import { UwsListener } from './uws-listener.ts';

/**
 * @param certificate undefined: no TLS
 * @throws UnsupportedSystem when `front` is `uws` and uWebSockets.js does not load
 */
export function chooseListener(
  front: Settings['front'],
  handler: RequestHandler,
  certificate: Certificate | undefined,
  log: { info(fields: { front: string }, message: string): void },
): Listener {
  let reason = 'the setting front is node; with auto, the faster uWebSockets.js is used where it loads';
  try {
    if (front !== 'node') return new UwsListener(loadUws(), handler, certificate);
  } catch (error) {
    if (front === 'uws' || !(error instanceof UnsupportedSystem)) throw error;
    reason = `the faster ${error.message}`;
  }
  log.info({ front: 'node' }, `serving with node:http and ws, because ${reason}`);
  return new NodeListener(handler, certificate);
}
