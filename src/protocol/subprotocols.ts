/** The WebSocket subprotocols of /v1/ws (docs/reference/protocol.md). */

export interface Subprotocol {
  readonly isBinary: boolean;
  /** Whether a release may say that its acquire was sent once (OpFlag.sentOnce). */
  readonly hasSentOnce: boolean;
}

/** For a client that offers none. */
export const DEFAULT_SUBPROTOCOL = 'holdfast.v1.json';

export const SUBPROTOCOLS: ReadonlyMap<string, Subprotocol> = new Map([
  [DEFAULT_SUBPROTOCOL, { isBinary: false, hasSentOnce: false }],
  ['holdfast.v1.bin', { isBinary: true, hasSentOnce: false }],
  ['holdfast.v1.1.json', { isBinary: false, hasSentOnce: true }],
  ['holdfast.v1.1.bin', { isBinary: true, hasSentOnce: true }],
]);
