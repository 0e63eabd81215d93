/**
 * The current page is stored in the URL fragment. So browsers never send a lock's name with a page request,
 * and the service has to serve only one page.
 *
 *   #/?range=6h  #/locks?prefix=order-&sort=-held  #/lock/order-1  #/jobs  #/job/report  #/contention  #/shards  #/access
 */
import { useEffect, useState } from 'preact/hooks';

export interface Route {
  /** '' is the overview. */
  readonly page: string;
  /** The rest of the path, decoded: the name of a lock or job. */
  readonly name: string;
  readonly query: URLSearchParams;
}

/** These pages have no parameters, so a `/` or `?` in a typed address is part of the name. */
const WITH_NAME = /^(lock|job)\/(.*)$/s;

function readRoute(): Route {
  const address = location.hash.replace(/^#\/?/, '');
  const named = WITH_NAME.exec(address);
  if (named !== null) return { page: named[1], name: decode(named[2]), query: new URLSearchParams() };
  const [path, ...query] = address.split('?');
  return { page: path.split('/')[0], name: '', query: new URLSearchParams(query.join('?')) };
}

/** In a typed address, the browser encodes spaces and letters, but leaves a `%` as it is. */
function decode(text: string): string {
  return text.replace(/(?:%[\da-f]{2})+/gi, (encoded) => {
    try {
      return decodeURIComponent(encoded);
    } catch {
      return encoded;
    }
  });
}

export function useRoute(): Route {
  const [route, setRoute] = useState(readRoute);
  useEffect(() => {
    const changed = (): void => setRoute(readRoute());
    addEventListener('hashchange', changed);
    return () => removeEventListener('hashchange', changed);
  }, []);
  return route;
}

export function linkToLock(name: string): string {
  return `#/lock/${encodeURIComponent(name)}`;
}

export function linkToJob(name: string): string {
  return `#/job/${encodeURIComponent(name)}`;
}

/** Leaves out parameters that are ''. */
export function linkTo(page: string, parameters: Readonly<Record<string, string>>): string {
  const given = Object.entries(parameters).filter(([, value]) => value !== '');
  return given.length === 0 ? `#/${page}` : `#/${page}?${new URLSearchParams(given)}`;
}
