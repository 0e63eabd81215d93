/**
 * Opens a WebSocket or sends an HTTP request, in Node or in a browser, and names the process. Browser bundles
 * use web-socket.ts instead, through the `browser` field of package.json.
 */
import { unsupportedRuntime } from '../errors.ts';
import { isNode } from '../runtime.ts';
import { loadHttp, loadSocket } from './node/load.ts';
import { bunOptionsOf } from './trust.ts';
import {
  openAnySocket as openInBrowser,
  type OpenAnySocket,
  sendHttp as sendWithFetch,
  type SendHttp,
} from './web-socket.ts';

export { processOwner } from '../process-owner.ts';

export const openAnySocket: OpenAnySocket = isNode
  ? async (...parameters) => (await loadSocket())(...parameters)
  : openInBrowser;

let loading: Promise<SendHttp> | undefined;

const sendInNode: SendHttp = async (url, request, trust) => {
  loading ??= loadHttp().catch((error: unknown) => {
    loading = undefined;
    throw unsupportedRuntime('send HTTP requests', error);
  });
  return (await loading)(url, request, trust);
};

const sendInBun: SendHttp = (url, request, trust) =>
  sendWithFetch(url, { ...request, ...bunOptionsOf(trust) });

export const sendHttp: SendHttp = !isNode
  ? sendWithFetch
  : globalThis.process.versions['bun']
    ? sendInBun
    : sendInNode;
