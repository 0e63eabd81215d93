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
 *
 * A change that depends on the document takes two such writes: the first only stores the token. One
 * conditional write would not do. If its response were lost, the SDK's retry would fail like a lost
 * race, and the change would be applied a second time.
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

/** What `fencedPut` also needs if it gets a function. */
export interface S3Reader {
  getObject(input: S3Object): Promise<S3Head & { readonly Body?: S3Body | undefined }>;
}

interface S3Body {
  transformToString(): Promise<string>;
}

type Document = Readonly<Record<string, unknown>>;

const METADATA = 'holdfast-fencing-token';
/** Each try after the first means that another writer was faster. */
const TRIES_MAX = 20;
const NOT_FOUND = 404;
/** Statuses meaning that another writer has changed the object since its ETag was read, or is changing it. */
const CHANGED = new Set([412, 409]);

/**
 * Replaces a JSON document with what `change` returns for it, and stores the `fencingToken` in it.
 * `change` is called once, when earlier holders can no longer write, and gets `{}` for a new object.
 * Rejects with StaleTokenError for a late writer. All writers of the object must use this function.
 *
 * The store must support `If-Match` and `If-None-Match` in `PutObject`. A document with an integer that
 * JavaScript would round is rejected.
 */
export function fencedPut<Stored = Document>(
  client: S3Client & S3Reader,
  object: S3Object,
  fencingToken: number,
  change: (document: Stored) => Document | Promise<Document>,
): Promise<void>;
/** Writes `data`, which must not depend on the stored document. */
export function fencedPut(
  client: S3Client,
  object: S3Object,
  fencingToken: number,
  data: Document,
): Promise<void>;
export async function fencedPut(
  client: S3Client,
  { Bucket, Key }: S3Object,
  fencingToken: number,
  data: Document | ((document: Document) => Document | Promise<Document>),
): Promise<void> {
  checkToken(fencingToken);
  const object = { Bucket, Key };
  const read = (): Promise<Version> => versionOf(client as S3Client & S3Reader, object);
  const document =
    typeof data === 'function' ? await data(await put(client, object, fencingToken, read)) : data;
  if (!isDocument(document)) throw new TypeError(`the new document for ${Bucket}/${Key} must be an object`);
  await put(client, object, fencingToken, async () => ({
    head: await unlessMissing(client.headObject(object)),
    document,
  }));
}

/** A document to write, on condition that the object still has this head, or still does not exist. */
interface Version {
  readonly head: S3Head | undefined;
  readonly document: Document;
}

/** Calls `prepare` before each try. Returns the document that was written, without its token. */
async function put(
  client: S3Client,
  object: S3Object,
  fencingToken: number,
  prepare: () => Promise<Version>,
): Promise<Document> {
  for (let tries = 1; ; tries++) {
    const { head, document } = await prepare();
    const highest = Number(head?.Metadata?.[METADATA] ?? 0);
    if (highest > fencingToken)
      throw new StaleTokenError(`${object.Bucket}/${object.Key}`, fencingToken, highest);
    try {
      await client.putObject({
        ...object,
        Body: JSON.stringify({ ...document, fencingToken }),
        ContentType: 'application/json',
        Metadata: { [METADATA]: String(fencingToken) },
        ...(head === undefined ? { IfNoneMatch: '*' } : { IfMatch: head.ETag! }),
      });
      return document;
    } catch (error) {
      const status = statusOf(error);
      const hasChanged = CHANGED.has(status) || (status === NOT_FOUND && head !== undefined);
      if (!hasChanged || tries === TRIES_MAX) throw error;
    }
  }
}

async function versionOf(client: S3Reader, object: S3Object): Promise<Version> {
  const head = await unlessMissing(client.getObject(object));
  if (head === undefined) return { head, document: {} };
  const text = await head.Body!.transformToString();
  const stored: unknown = JSON.parse(text);
  checkIntegers(text, object);
  if (!isDocument(stored)) throw new TypeError(`${object.Bucket}/${object.Key} is not a JSON object`);
  const { fencingToken: _token, ...document } = stored;
  return { head, document };
}

/** Another language may have written a 64-bit id, which would be written back rounded. */
function checkIntegers(json: string, { Bucket, Key }: S3Object): void {
  const withoutStrings = json.replaceAll(/\\./g, '').replaceAll(/"[^"]*"/g, '');
  for (const number of withoutStrings.match(/[-+.\deE]+/g) ?? []) {
    if (/^-?\d{16,}$/.test(number) && String(Number(number)) !== number)
      throw new RangeError(`${Bucket}/${Key} has the integer ${number}, which JavaScript would round`);
  }
}

function isDocument(value: unknown): value is Document {
  return typeof value === 'object' && value !== null && !Array.isArray(value);
}

/** Returns undefined if there is no such object. */
async function unlessMissing<T>(response: Promise<T>): Promise<T | undefined> {
  try {
    return await response;
  } catch (error) {
    if (statusOf(error) === NOT_FOUND) return undefined;
    throw error;
  }
}

function statusOf(error: unknown): number {
  return (error as { $metadata?: { httpStatusCode?: number } }).$metadata?.httpStatusCode ?? 0;
}
