/** The schemas of /v1/keys. The server checks a new key with the rules of the keys file. */
import * as z from 'zod';
import { LIMITS } from '../../platform/limits.ts';
import { text } from './schemas.ts';

const id = z.string().regex(/^[a-z0-9]{4,32}$/);
const author = z.object({
  principal: z.string(),
  key: id.optional().describe('Absent for an access token'),
});

export const createKeyBody = z.strictObject({
  id,
  hash: z
    .string()
    .regex(/^sha256:[0-9a-f]{64}$/)
    .describe('Of the whole key: hf_, the id, _, and 32 random bytes in base64url'),
  principal: text(1, LIMITS.principalBytesMax),
  namespace: text(1, LIMITS.namespaceBytesMax).optional(),
  prefixes: z.array(text(1, LIMITS.nameBytesMax)).min(1).max(LIMITS.keyPrefixesMax).optional(),
  rights: z.array(z.string()).min(1),
  expires: z.string().optional().describe('A day or a time, in ISO 8601'),
  comment: z.string().optional(),
});
export const revokeKeyBody = z.strictObject({ id });

export const listedKey = z.object({
  id,
  source: z.enum(['cluster', 'file']).describe('A file is that of the responding process'),
  principal: z.string(),
  namespace: z.string(),
  prefixes: z.array(z.string()).optional(),
  rights: z.array(z.string()).describe('Empty once a stored key is revoked'),
  created: z.string().optional(),
  createdBy: author.optional(),
  expires: z.string().optional(),
  comment: z.string().optional(),
  expired: z.boolean(),
  revoked: z.boolean(),
  revokedAt: z.string().optional(),
  revokedBy: author.optional(),
});
export const keyList = z.object({ keys: z.array(listedKey) });

export const keyChange = z.object({
  id,
  missingShards: z
    .array(z.object({ name: z.string(), detail: z.string() }))
    .describe('The shards that may lack the change'),
  missingProcesses: z
    .array(z.object({ address: z.string(), role: z.enum(['owner', 'gateway']) }))
    .describe('The running processes that have not confirmed it'),
});
export const keyRevoked = keyChange.extend({
  known: z.boolean().describe('False if no key with this id was found. The id is revoked all the same'),
  inFiles: z.array(z.string()).describe('The addresses of the processes whose keys file still has the key'),
  created: z
    .array(z.object({ id, principal: z.string() }))
    .describe('The keys that this key has created, which stay valid'),
});
