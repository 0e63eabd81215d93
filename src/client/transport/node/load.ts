/**
 * Loads the code that needs Node, which a browser must never import. Wherever users' bundlers read the client,
 * tools/inline-node-transport.js replaces this file with one that contains that code.
 */
import type { sendInNode } from './node-http.ts';
import type { openInNode } from './node-socket.ts';

export async function loadSocket(): Promise<typeof openInNode> {
  return (await import('./node-socket.ts')).openInNode;
}

export async function loadHttp(): Promise<typeof sendInNode> {
  return (await import('./node-http.ts')).sendInNode;
}
