/**
 * Protects a service without keys from DNS rebinding. A web page can make its own name resolve to
 * 127.0.0.1, and then read the service as its own origin, without an `Origin` header. Only the
 * `Host` header gives it away.
 */
import { isIP } from 'node:net';
import { parseAddress, withoutBrackets } from '../../../platform/config/urls/address.ts';
import type { Settings } from '../../../platform/config/settings.ts';
import type { Exchange } from './exchange.ts';

const UNKNOWN_HOST =
  'The name in the Host header is not allowed. Without API keys the service accepts IP addresses, ' +
  'localhost, and the names in the setting allow-host.';

/** Load balancers send arbitrary host names with their probes. These paths are public even with API keys. */
const PROBES: ReadonlySet<string> = new Set(['/healthz', '/readyz']);
const HOST_AND_PORT = /^(\[[^\]]+\]|[^:]+)(?::\d{0,5})?$/;
const LOOPBACK_ORIGIN = /^https?:\/\/((?:127\.0\.0\.1|localhost|\[::1\])(?::\d+)?)$/;

export class HostCheck {
  /** The allowed names, or undefined if every name is allowed. */
  private readonly names: ReadonlySet<string> | undefined;
  private readonly onRejected: () => void;
  /**
   * Nearly every request has the same header as the previous one. Browsers never send an empty Host header.
   */
  private lastAllowed = '';

  /** A service with keys needs no check: a web page has no key. */
  constructor(
    {
      keys,
      allowHost,
      allowOrigin,
      advertise,
    }: Pick<Settings, 'keys' | 'allowHost' | 'allowOrigin' | 'advertise'>,
    onRejected: () => void,
  ) {
    const advertised = parseAddress(advertise ?? '')?.host ?? 'localhost';
    const names = ['localhost', advertised, ...allowHost, ...allowOrigin.map((one) => new URL(one).hostname)];
    this.names = keys === undefined ? new Set(names.map(normalized)) : undefined;
    this.onRejected = onRejected;
  }

  /** Whether the request may proceed, given its Host header. If not, responds with 403. */
  admits(exchange: Exchange, host: string): boolean {
    if (this.names === undefined || host === this.lastAllowed) return true;
    if (host === '' || isAllowed(host, this.names)) {
      this.lastAllowed = host;
      return true;
    }
    if (PROBES.has(exchange.path)) return true;
    this.onRejected();
    exchange.forbidden(UNKNOWN_HOST);
    return false;
  }
}

/**
 * Whether a page calls the loopback address that it came from, as the console does behind a proxy or a tunnel with
 * another port. No other site can have such an origin, even by rebinding.
 */
export function isOwnLoopbackOrigin(origin: string, host: string): boolean {
  return LOOPBACK_ORIGIN.exec(origin)?.[1] === host;
}

/** An IP address cannot be rebound, and browsers resolve names below `localhost` themselves. */
function isAllowed(host: string, names: ReadonlySet<string>): boolean {
  const name = normalized(HOST_AND_PORT.exec(host)?.[1] ?? '');
  return names.has(name) || name.endsWith('.localhost') || isIP(withoutBrackets(name)) !== 0;
}

function normalized(name: string): string {
  return name.toLowerCase().replace(/\.$/, '');
}
