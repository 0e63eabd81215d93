/** Keeps an `apiKey` function that is slow or fails from delaying renewals while its last token is valid. */
import type { Host } from './host.ts';
import { KEY_WAIT_MS } from '../limits.ts';
import type { ApiKey } from './api-key.ts';
import type { LinkEvents, OpenLink, OpenTransport } from './link.ts';

export function withKeyFallback(
  host: Host,
  transport: OpenTransport,
  apiKey: ApiKey | undefined,
  holdsLocks: () => boolean,
): OpenLink {
  if (typeof apiKey !== 'function') return (url, events, turn) => transport(host, url, apiKey, events, turn);
  /** The function's last result, until a server rejects a token. Its failures are reported from then on. */
  let last: string | undefined;
  const ask = async (): Promise<string> => (last = await apiKey());
  const askBriefly = (): Promise<string> =>
    new Promise((resolve) => {
      const asking = ask();
      const settle = (): void => {
        timer.cancel();
        resolve(last ?? asking);
      };
      const timer = host.after(KEY_WAIT_MS, settle);
      asking.then(settle, settle);
    });
  return (url, events, turn) => {
    const watched: LinkEvents = {
      ...events,
      closed(link, error) {
        if (error.code === 'unauthenticated') last = undefined;
        events.closed(link, error);
      },
    };
    return transport(host, url, () => (holdsLocks() ? askBriefly() : ask()), watched, turn);
  };
}
