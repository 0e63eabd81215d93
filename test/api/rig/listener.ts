/** Listeners of the kind that this run tests. */
import type { Certificate } from '../../../src/platform/config/certificate.ts';
import { chooseListener } from '../../../src/api/transports/listeners/choose-listener.ts';
import type { Listener, RequestHandler } from '../../../src/api/transports/listeners/listener.ts';
import { TEST_FRONT } from '../../../harness/servers/front.ts';

export function newListener(
  handler: RequestHandler = (response) => void response.close(),
  certificate?: Certificate,
): Listener {
  return chooseListener({ front: TEST_FRONT, data: '.' }, handler, certificate).listener;
}
