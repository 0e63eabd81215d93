/** Listeners of the kind that this run tests. */
import type { Certificate } from '../../src/config/certificate.ts';
import { chooseListener } from '../../src/front/server/choose-listener.ts';
import type { Listener, RequestHandler } from '../../src/front/server/listener.ts';
import { TEST_FRONT } from '../servers/front.ts';

export function newListener(
  handler: RequestHandler = (response) => void response.close(),
  certificate?: Certificate,
): Listener {
  return chooseListener(TEST_FRONT, handler, certificate).listener;
}
