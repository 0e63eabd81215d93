/**
 * Rejects stale writers in S3, using any client with `headObject` and `putObject`. A JSON document is
 * written on condition that the object has not changed since its token was read.
 *
 *   read token and ETag ─ a higher token ─► StaleTokenError
 *      ▲        └─ write if the ETag is still the same ─► written
 *      └───────────── somebody was faster ─┘
 *
 * An ETag is a hash of the content, so the token is part of the document. Otherwise, writing an earlier
 * value again would restore its old ETag, and a stale writer's condition could succeed.
 */
import { checkToken, StaleTokenError } from './token.ts';

/** The name of one object, as S3 clients spell it. */
export interface S3Object {
  readonly Bucket: string;
  readonly Key: string;
}

interface S3Head {
  readonly ETag?: string | undefined;
  readonly Metadata?: Readonly<Record<string, string>> | undefined;
}

/** The part of `S3` from `@aws-sdk/client-s3` that is used here. */
export interface S3Client {
  headObject(input: S3Object): Promise<S3Head>;
  putObject(
    input: S3Object & {
      Body: string;
      ContentType: string;
      Metadata: Record<string, string>;
      IfMatch?: string;
      IfNoneMatch?: string;
    },
  ): Promise<unknown>;
}

const METADATA = 'holdfast-fencing-token';
/** Each try after the first means that another writer was faster. */
const TRIES_MAX = 20;
const NOT_FOUND = 404;
/** Statuses meaning that another writer has changed the object since its ETag was read, or is changing it. */
const CHANGED = new Set([412, 409]);

/**
 * Writes `data` as a JSON document, together with its `fencingToken`. Rejects with
 * StaleTokenError for a late writer. All writers of the object must use this function.
 */
export async function fencedPut(
  client: S3Client,
  { Bucket, Key }: S3Object,
  fencingToken: number,
  data: Readonly<Record<string, unknown>>,
): Promise<void> {
  checkToken(fencingToken);
  const document = {
    Bucket,
    Key,
    Body: JSON.stringify({ ...data, fencingToken }),
    ContentType: 'application/json',
    Metadata: { [METADATA]: String(fencingToken) },
  };
  for (let tries = 1; ; tries++) {
    const seen = await headOf(client, { Bucket, Key });
    const highest = Number(seen?.Metadata?.[METADATA] ?? 0);
    if (highest > fencingToken) throw new StaleTokenError(`${Bucket}/${Key}`, fencingToken, highest);
    try {
      await client.putObject({
        ...document,
        ...(seen === undefined ? { IfNoneMatch: '*' } : { IfMatch: seen.ETag! }),
      });
      return;
    } catch (error) {
      const status = statusOf(error);
      const hasChanged = CHANGED.has(status) || (status === NOT_FOUND && seen !== undefined);
      if (!hasChanged || tries === TRIES_MAX) throw error;
    }
  }
}

/** Returns undefined if there is no such object. */
async function headOf(client: S3Client, object: S3Object): Promise<S3Head | undefined> {
  try {
    return await client.headObject(object);
  } catch (error) {
    if (statusOf(error) === NOT_FOUND) return undefined;
    throw error;
  }
}

function statusOf(error: unknown): number {
  return (error as { $metadata?: { httpStatusCode?: number } }).$metadata?.httpStatusCode ?? 0;
}
