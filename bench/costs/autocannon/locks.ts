/** The lock requests of autocannon. It closes its connections in mid-cycle, so the rest is released here. */
import { randomUUID } from 'node:crypto';
import type autocannon from 'autocannon';

const NAMES = 65_536;

interface Claim {
  path: string;
  token: string;
}

export class LockRequests {
  readonly url: string;
  private readonly headers: Record<string, string>;
  private readonly run = `cannon-${randomUUID().slice(0, 8)}`;
  private readonly unreleased = new Set<Claim>();
  private next = 0;

  /** @param url a password in it is the API key */
  constructor(url: string) {
    const { origin, password } = new URL(url.replace(/^ws/, 'http'));
    this.url = origin;
    this.headers = password === '' ? {} : { authorization: `Bearer ${decodeURIComponent(password)}` };
  }

  /** The requests that each connection alternates: acquire a lock with a new token, then release it. */
  requests(pipelining: number): autocannon.Request[] {
    const acquire: autocannon.Request = {
      method: 'POST',
      setupRequest: (request, context) => {
        const claim = context as Claim;
        claim.path = `/v1/locks/${this.run}-${this.next++ % NAMES}`;
        claim.token = randomUUID();
        this.unreleased.add(claim);
        const headers = { ...this.headers, 'content-type': 'application/json' };
        return { ...request, path: claim.path, headers, body: JSON.stringify({ lockToken: claim.token }) };
      },
    };
    const release: autocannon.Request = {
      method: 'DELETE',
      setupRequest: (request, context) => ({ ...request, ...this.releaseOf(context as Claim) }),
      onResponse: (status, _body, context) => {
        // With pipelining, the context belongs to a later request.
        if (pipelining === 1 && status < 500) this.unreleased.delete(context as Claim);
      },
    };
    return [acquire, release];
  }

  async releaseAll(): Promise<void> {
    for (const claim of this.unreleased) {
      const { path, headers } = this.releaseOf(claim);
      const response = await fetch(this.url + path, { method: 'DELETE', headers });
      const body = await response.text();
      if (response.status >= 500) throw new Error(body);
      this.unreleased.delete(claim);
    }
  }

  private releaseOf({ path, token }: Claim): { path: string; headers: Record<string, string> } {
    return { path, headers: { ...this.headers, 'holdfast-lock-token': token } };
  }
}
