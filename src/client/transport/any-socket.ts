/**
 * Opens a WebSocket in Node or in a browser. Bundles for browsers have web-socket.ts
 * instead, because package.json names this file under `browser`.
 */
import { openAnySocket as openInBrowser, type OpenAnySocket } from './web-socket.ts';

const isNode = typeof process === 'object' && process.versions?.node !== undefined;

export const openAnySocket: OpenAnySocket = isNode
  ? async (...parameters) => (await import('./node-socket.ts')).openInNode(...parameters)
  : openInBrowser;
