/** A port that takes only TLS closes a plain connection without a word, which Node reports as "socket hang up". */

/** Of `node:http`, and of `fetch`. */
const HANG_UPS = ['ECONNRESET', 'UND_ERR_SOCKET'];

/** Rewrites the message of an error that has ended a new connection to `target` before any response. */
export function explainHangUp(error: NodeJS.ErrnoException, { protocol }: URL): void {
  if (HANG_UPS.includes(error.code ?? '') && (protocol === 'http:' || protocol === 'ws:'))
    error.message = 'the server closed the connection without a response; if it takes only TLS, use https://';
}
