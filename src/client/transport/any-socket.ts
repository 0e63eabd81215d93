/**
 * Opens a WebSocket in Node or in a browser. Browser bundles use web-socket.ts instead, through the
 * `browser` field of package.json.
 */
import { openAnySocket as openInBrowser, type OpenAnySocket } from './web-socket.ts';

const isNode = typeof process === 'object' && process.versions?.node !== undefined;

export const openAnySocket: OpenAnySocket = isNode
  ? async (...parameters) => (await import('./node-socket.ts')).openInNode(...parameters)
  : openInBrowser;
