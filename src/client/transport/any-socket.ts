/**
 * Opens a WebSocket or sends an HTTP request, in Node or in a browser. Browser bundles use web-socket.ts
 * instead, through the `browser` field of package.json.
 */
import {
  openAnySocket as openInBrowser,
  type OpenAnySocket,
  sendHttp as sendWithFetch,
  type SendHttp,
} from './web-socket.ts';

const isNode = typeof process === 'object' && process.versions?.node !== undefined;

export const openAnySocket: OpenAnySocket = isNode
  ? async (...parameters) => (await import('./node-socket.ts')).openInNode(...parameters)
  : openInBrowser;

let inNode: Promise<{ sendInNode: SendHttp }> | undefined;

export const sendHttp: SendHttp =
  isNode && !process.versions['bun']
    ? async (url, request) => (await (inNode ??= import('./node-http.ts'))).sendInNode(url, request)
    : sendWithFetch;
