/**
 * Finds the handlers for a path. The tables are built once at startup. A request to a lock or a job
 * costs a few prefix checks, and any other request one more Map lookup.
 */
import { METHODS, type Route } from '../../../protocol/openapi/routes.ts';

export const LOCKS = '/v1/locks/';
export const JOBS = '/v1/jobs/';

export interface BoundRoute<Handler> extends Pick<Route, 'method' | 'path' | 'isOpen'> {
  readonly handler: Handler;
}

/** All routes with the same path. */
export class Endpoint<Handler> {
  readonly handlers = new Map<string, Handler>();
  /** Whether the path is served without an API key. This requires all its routes to be open. */
  isOpen = true;

  /** The value of the `Allow` header. */
  get allow(): string {
    return METHODS.filter((method) => this.handlers.has(method))
      .map((method) => (method === 'GET' ? 'GET, HEAD' : method))
      .join(', ');
  }
}

export class Router<Handler> {
  /** The endpoint of `/v1/locks/{name}`. */
  readonly lock = new Endpoint<Handler>();
  /** Every method and path, such as `PUT /v1/locks/{name}`. */
  readonly routes: string[] = [];

  private readonly fixed = new Map<string, Endpoint<Handler>>();
  /** Endpoints by the part of the path that follows the placeholder, such as `/verify`. */
  private readonly belowLock = new Map([['', this.lock]]);
  private readonly belowJob = new Map<string, Endpoint<Handler>>();

  /** @throws Error if a route is declared twice, or has a path that `find` could never match */
  constructor(routes: readonly BoundRoute<Handler>[]) {
    for (const { method, path, isOpen = false, handler } of routes) {
      const [table, key] = this.tableFor(path);
      const endpoint = table.get(key) ?? new Endpoint<Handler>();
      if (endpoint.handlers.has(method)) throw new Error(`the route ${method} ${path} is declared twice`);
      endpoint.handlers.set(method, handler);
      endpoint.isOpen &&= isOpen;
      table.set(key, endpoint);
      this.routes.push(`${method} ${path}`);
    }
  }

  find(path: string): Endpoint<Handler> | undefined {
    if (path.startsWith(LOCKS)) {
      const slash = path.indexOf('/', LOCKS.length);
      return slash < 0 ? this.lock : this.belowLock.get(path.slice(slash));
    }
    if (path.startsWith(JOBS)) {
      const slash = path.indexOf('/', JOBS.length);
      return this.belowJob.get(slash < 0 ? '' : path.slice(slash));
    }
    return this.fixed.get(path);
  }

  private tableFor(path: string): [table: Map<string, Endpoint<Handler>>, key: string] {
    const [, template, rest = ''] = /^([^{]*\{\w+\})(\/[^{]*)?$/.exec(path) ?? [];
    if (template === `${LOCKS}{name}`) return [this.belowLock, rest];
    if (template === `${JOBS}{name}`) return [this.belowJob, rest];
    if (!path.includes('{') && ![LOCKS, JOBS].some((start) => path.startsWith(start)))
      return [this.fixed, path];
    throw new Error(`the router cannot match the path ${path}`);
  }
}
