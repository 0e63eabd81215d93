/**
 * The current page is stored in the URL fragment. So browsers never send a lock's name with a page request,
 * and the service has to serve only one page.
 *
 *   #/?range=6h  #/locks?prefix=order-&sort=-held  #/lock/order-1  #/contention  #/shards  #/access
 */
import { useEffect, useState } from 'preact/hooks';

export interface Route {
  /** '' is the overview. */
  readonly page: string;
  /** The rest of the path, decoded: the name of a lock. */
  readonly name: string;
  readonly query: URLSearchParams;
}

function readRoute(): Route {
  const [path, query] = location.hash.replace(/^#\/?/, '').split('?', 2);
  const [page, name = ''] = path.split('/', 2);
  return { page, name: decode(name), query: new URLSearchParams(query) };
}

function decode(text: string): string {
  try {
    return decodeURIComponent(text);
  } catch {
    return text;
  }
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

/** Leaves out parameters that are ''. */
export function linkTo(page: string, parameters: Readonly<Record<string, string>>): string {
  const given = Object.entries(parameters).filter(([, value]) => value !== '');
  return given.length === 0 ? `#/${page}` : `#/${page}?${new URLSearchParams(given)}`;
}
