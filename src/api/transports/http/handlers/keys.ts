/** `/v1/keys`: lists, creates and revokes the API keys of the cluster (protocol/openapi/descriptions.ts). */
import type * as z from 'zod';
import type { Author, StoredKey } from '../../../../platform/config/access/key-record.ts';
import { keySchema } from '../../../../platform/config/access/keys.ts';
import type { ErrorCode } from '../../../../platform/errors.ts';
import type { KeyChange, KeyList } from '../../../../protocol/responses.ts';
import type { Authenticator } from '../../../identity/auth.ts';
import type { Exchange } from '../exchange.ts';

/** Fits a key with the longest prefixes, even if JSON escapes every character. */
const BODY_BYTES_MAX = 256 * 1_024;
const NEW_KEY = keySchema.omit({ created: true });
const REVOCATION = keySchema.pick({ id: true });

const WITHOUT_KEYS =
  'This server runs without API keys. Start it with --keys, and an admin key in that file.';
const NOT_ALLOWED = 'Managing API keys needs both the rights admin and operate, without prefixes.';

type Outcome = Promise<KeyChange | { readonly code: ErrorCode; readonly detail: string }>;

/** The operations behind these calls, wired up in main.ts. */
export interface KeyOperations {
  refresh(): Promise<void>;
  create(key: StoredKey): Outcome;
  revoke(id: string, by: Author): Outcome;
}

export interface KeysContext {
  readonly auth: Authenticator;
  /** Undefined if the process runs without keys. */
  readonly keyOperations?: KeyOperations | undefined;
}

export function submitKeyList(context: KeysContext, exchange: Exchange): void {
  const { auth } = context;
  operationsFor(context, exchange)
    ?.refresh()
    .then(() =>
      exchange.json(200, JSON.stringify({ keys: auth.sources.list(auth.wallNow()) } satisfies KeyList)),
    )
    .catch((error: unknown) => exchange.crashed(error));
}

export function submitNewKey(context: KeysContext, exchange: Exchange): void {
  submitChange(context, exchange, NEW_KEY, (operations, key, createdBy) =>
    operations.create({ ...key, created: new Date(context.auth.wallNow()).toISOString(), createdBy }),
  );
}

export function submitRevocation(context: KeysContext, exchange: Exchange): void {
  submitChange(context, exchange, REVOCATION, (operations, { id }, by) => operations.revoke(id, by));
}

function submitChange<Body>(
  context: KeysContext,
  exchange: Exchange,
  schema: z.ZodType<Body>,
  change: (operations: KeyOperations, body: Body, by: Author) => Outcome,
): void {
  const operations = operationsFor(context, exchange);
  if (operations === undefined) return;
  exchange.readBody(BODY_BYTES_MAX, (fields) => {
    const { identity } = exchange;
    // A body can be held back, to create a key after the sender's own was revoked.
    if (identity.isOver(context.auth.wallNow())) return exchange.unauthenticated();
    const { data, error } = schema.safeParse(fields);
    for (const issue of error?.issues ?? []) {
      if (issue.code !== 'unrecognized_keys')
        exchange.problem(String(issue.path[0]), `must be ${issue.message}`);
      else for (const name of issue.keys) exchange.problem(name, 'is unknown');
    }
    if (data === undefined) return exchange.malformed();
    change(operations, data, { principal: identity.principal, key: identity.credential.id })
      .then((result) =>
        'code' in result ? exchange.reject(result) : exchange.json(200, JSON.stringify(result)),
      )
      .catch((failure: unknown) => exchange.crashed(failure));
  });
}

/** Whoever creates keys can give them any right in any namespace. Returns undefined if it has responded with 403. */
function operationsFor({ auth, keyOperations }: KeysContext, exchange: Exchange): KeyOperations | undefined {
  const { identity } = exchange;
  if (!identity.can('force') || !identity.can('operate') || identity.prefixes !== undefined) {
    auth.rejections.count('right');
    exchange.forbidden(NOT_ALLOWED);
    return undefined;
  }
  if (keyOperations === undefined) exchange.forbidden(WITHOUT_KEYS);
  return keyOperations;
}
