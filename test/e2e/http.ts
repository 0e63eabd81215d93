/** An HTTP client for tests. It returns responses as data, whatever their status. */
import { deepStrictEqual } from 'node:assert';

export interface HttpResponse {
  readonly status: number;
  readonly headers: Headers;
  /** The parsed JSON, or the text if it is not JSON. */
  readonly body: any;
}

/** The fields of a granted claim that tests keep. */
export interface Claim {
  readonly name: string;
  readonly lockToken: string;
  readonly fencingToken: number;
}

export interface HttpRequest {
  readonly body?: unknown;
  /** Sent unchanged, instead of `body`. */
  readonly text?: string;
  readonly headers?: Readonly<Record<string, string>>;
  readonly timeoutMs?: number;
}

const TIMEOUT_MS = 20_000;

export class HttpClient {
  readonly url: string;
  private readonly key: Readonly<Record<string, string>>;

  constructor(url: string, apiKey?: string) {
    this.url = url;
    this.key = apiKey === undefined ? {} : { authorization: `Bearer ${apiKey}` };
  }

  async call(method: string, path: string, request: HttpRequest = {}): Promise<HttpResponse> {
    const text = request.text ?? (request.body === undefined ? undefined : JSON.stringify(request.body));
    const response = await fetch(this.url + path, {
      method,
      headers: {
        ...(text === undefined ? {} : { 'content-type': 'application/json' }),
        ...this.key,
        ...request.headers,
      },
      signal: AbortSignal.timeout(request.timeoutMs ?? TIMEOUT_MS),
      ...(text === undefined ? {} : { body: text }),
    });
    const content = await response.text();
    return { status: response.status, headers: response.headers, body: parsed(content) };
  }

  acquire(name: string, body: object = {}): Promise<HttpResponse> {
    return this.call('POST', lockPath(name), { body });
  }

  renew(name: string, lockToken: string, body: object = {}): Promise<HttpResponse> {
    return this.call('PUT', lockPath(name), { body, headers: { 'holdfast-lock-token': lockToken } });
  }

  downgrade(name: string, lockToken: string): Promise<HttpResponse> {
    return this.call('POST', `${lockPath(name)}/downgrade`, {
      headers: { 'holdfast-lock-token': lockToken },
    });
  }

  release(name: string, lockToken: string): Promise<HttpResponse> {
    return this.call('DELETE', lockPath(name), { headers: { 'holdfast-lock-token': lockToken } });
  }

  get(name: string): Promise<HttpResponse> {
    return this.call('GET', lockPath(name));
  }

  verify(name: string, body: object): Promise<HttpResponse> {
    return this.call('POST', `${lockPath(name)}/verify`, { body });
  }

  session(method: 'GET' | 'PUT' | 'DELETE', id: string): Promise<HttpResponse> {
    return this.call(method, '/v1/sessions', { headers: { 'holdfast-session-id': id } });
  }

  batch(ops: readonly object[], rest: object = {}): Promise<HttpResponse> {
    return this.call('POST', '/v1/batch', { body: { ops, ...rest } });
  }

  /** Returns a report in which no worker and no process is missing. */
  async completeReport(path: string): Promise<any> {
    const { body } = await this.call('GET', path);
    deepStrictEqual(body.missing, []);
    return body;
  }
}

export function lockPath(name: string): string {
  return `/v1/locks/${encodeURIComponent(name)}`;
}

export function jobPath(name: string): string {
  return `/v1/jobs/${encodeURIComponent(name)}`;
}

function parsed(content: string): unknown {
  try {
    return content === '' ? undefined : JSON.parse(content);
  } catch {
    return content;
  }
}
