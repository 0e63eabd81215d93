/** The options with which a connection also trusts a client's own authorities. Browser bundles never import this. */
import type { SecureContext } from 'node:tls';
import type { Trust } from './web-socket.ts';

export interface TlsOptions {
  readonly secureContext?: SecureContext;
}

/** Parsing the process's authorities takes many milliseconds, so a client's connections share the result. */
const contexts = new WeakMap<Trust, SecureContext>();

const tls = () => globalThis.process.getBuiltinModule('node:tls');
const allOf = (trust: Trust): string[] => [...tls().getCACertificates(), ...trust];

export function tlsOptionsOf(trust: Trust | undefined): TlsOptions {
  if (!trust) return {};
  // A chain may end at an issuing CA. Its root is then not trusted, and neither are its siblings.
  if (!contexts.has(trust))
    contexts.set(trust, tls().createSecureContext({ ca: allOf(trust), allowPartialTrustChain: true }));
  return { secureContext: contexts.get(trust)! };
}

/** For Bun's own `fetch` and WebSocket, which need a chain up to a root. */
export function bunOptionsOf(trust: Trust | undefined): object {
  return trust ? { tls: { ca: allOf(trust) } } : {};
}
