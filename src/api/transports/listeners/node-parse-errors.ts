/** Responds to requests that Node's HTTP parser rejects, in the format of all other errors. */
import { randomUUID } from 'node:crypto';
import { STATUS_CODES } from 'node:http';
import type { Duplex } from 'node:stream';
import { CODES, type ErrorCode, type Problem } from '../../../platform/errors.ts';
import { renderFault, renderProblem } from '../../../protocol/json/response.ts';

interface ParseError extends NodeJS.ErrnoException {
  readonly reason?: string;
}

const BAD_PATH: Problem = { pointer: 'path', detail: 'must be ASCII; percent-encode other characters' };

/** Handles the server's `clientError`, which also reports broken connections and failed TLS handshakes. */
export function rejectUnparsed({ code = '', reason = code }: ParseError, socket: Duplex): void {
  const response = socket.writable ? responseTo(code, reason) : undefined;
  if (response === undefined) socket.destroy();
  else socket.end(response, () => socket.destroy());
}

function responseTo(code: string, reason: string): string | undefined {
  switch (code) {
    case 'ERR_HTTP_REQUEST_TIMEOUT':
      return responseOf(408, [], '');
    case 'HPE_HEADER_OVERFLOW':
      return responseOf(431, [], '');
    case 'HPE_INVALID_METHOD':
      return problem(
        'method_not_allowed',
        'The method is unknown.',
        [],
        ['Allow: GET, HEAD, POST, PUT, DELETE'],
      );
    case 'HPE_INVALID_URL':
      return problem('bad_request', `${BAD_PATH.pointer}: ${BAD_PATH.detail}`, [BAD_PATH]);
    default:
      return code.startsWith('HPE_') ? problem('bad_request', `Not valid HTTP: ${reason}.`, []) : undefined;
  }
}

function problem(code: ErrorCode, detail: string, problems: Problem[], headers: string[] = []): string {
  const requestId = randomUUID();
  const body = renderProblem(renderFault({ code, detail, problems, retryAfterMs: 0 }), code, requestId);
  const all = [`X-Request-Id: ${requestId}`, 'Content-Type: application/problem+json', ...headers];
  return responseOf(CODES[code].status, all, body);
}

function responseOf(status: number, headers: readonly string[], body: string): string {
  const last = [`Content-Length: ${Buffer.byteLength(body)}`, 'Connection: close'];
  return [`HTTP/1.1 ${status} ${STATUS_CODES[status]}`, ...headers, ...last, '', body].join('\r\n');
}
