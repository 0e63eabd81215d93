/**
 * Who the clients are to the service, and what it calls their locks and sessions. Actors and checks use plain
 * names that are unique in a run; the service sees them with a namespace and a place.
 */
import { Identity } from '../../../src/api/identity/identity.ts';
import type { Op } from '../../../src/platform/op.ts';
import { DEFAULT_NAMESPACE } from '../../../src/protocol/caller.ts';
import { SIDE_PREFIX } from '../checks/history.ts';
import type { Features } from './features.ts';
import { SECOND_PLACE } from './layout.ts';
import type { Random } from '../../../harness/random.ts';
import { encodeAndParse } from './codecs.ts';
import { fillOp, type Request, SIDE_PRINCIPAL } from '../actors/request.ts';

/** The client that may end the claims of others. */
export const ADMIN = 'admin';
/** The only client in the second namespace. */
export const NEIGHBOUR = 'neighbour';
/** Tells the neighbour's locks from those with the same name in the first namespace. It is never sent. */
export const NEIGHBOUR_PREFIX = 'neighbour/';

/** The first and the second namespace. */
const NAMESPACES = [
  ['shop', DEFAULT_NAMESPACE],
  [DEFAULT_NAMESPACE, 'shop'],
  ['shop', 'shop-2'],
];
const PLACE_PREFIX = `@${SECOND_PLACE}:`;

export class Callers {
  private readonly features: Features;
  private readonly namespaces: readonly string[];
  private readonly identities = new Map<string, Identity>();

  constructor(random: Random, features: Features) {
    this.features = features;
    this.namespaces = features.includes('namespaces') ? random.pick(NAMESPACES) : [DEFAULT_NAMESPACE];
  }

  /** The identity with which the client sends requests about this lock. */
  identityOf(client: string, name = ''): Identity {
    const user = name.startsWith(SIDE_PREFIX) ? SIDE_PRINCIPAL : client;
    let identity = this.identities.get(user);
    if (identity === undefined) {
      const namespace = this.namespaces[user === NEIGHBOUR ? 1 : 0];
      const principal = this.principalOf(user, namespace);
      const rights = user === ADMIN ? (['admin'] as const) : (['lock'] as const);
      identity = new Identity({ principal, namespace, prefixes: undefined, rights });
      this.identities.set(user, identity);
    }
    return identity;
  }

  private principalOf(user: string, namespace: string): string {
    if (user === SIDE_PRINCIPAL) return user;
    if (this.features.includes('keys')) return `key-of-${user}`;
    // Only an API key selects a namespace, so all clients of a namespace share one.
    return this.namespaces.length > 1 ? `key-of-${namespace}` : '';
  }

  /** Turns the request into the op that the server would submit. */
  toOp(op: Op, request: Request): Op {
    if (!this.features.includes('codecs')) return fillOp(op, request);
    const { client, name, session } = request;
    const owner = request.op === 'open' ? client : request.owner;
    const sent = { ...request, owner, name: this.sentName(name), session: this.sentSession(session) };
    return encodeAndParse(op, sent, this.identityOf(client, name));
  }

  private sentName(name: string): string {
    const own = name.replace(NEIGHBOUR_PREFIX, '');
    // Names with the same {tag} must stay together.
    const isPlaced = own !== '' && this.isInSecondPlace(own.replace(/\}.*/, ''));
    return isPlaced ? PLACE_PREFIX + own : own;
  }

  /** A UUID has no room for a place. */
  private sentSession(id: string): string {
    return id.startsWith('t~') && this.isInSecondPlace(id) ? `${SECOND_PLACE}.${id}` : id;
  }

  private isInSecondPlace(text: string): boolean {
    return this.features.includes('places') && text.charCodeAt(text.length - 1) % 2 === 1;
  }

  /** The plain name of a lock that a response to a client of this namespace names. */
  nameOf(namespace: string, sentName: string): string {
    const name = sentName.replace(PLACE_PREFIX, '');
    return namespace === this.namespaces[0] ? name : NEIGHBOUR_PREFIX + name;
  }

  /** The plain name of the lock with this stored key. */
  nameOfKey(key: string): string {
    const end = key.indexOf('\0');
    return this.nameOf(end < 0 ? DEFAULT_NAMESPACE : key.slice(0, end), key.slice(end + 1));
  }
}
