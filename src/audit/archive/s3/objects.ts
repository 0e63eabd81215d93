/**
 * Reads and writes S3 objects, and verifies each upload. Credentials come from the AWS SDK's default sources.
 */
import { createHash } from 'node:crypto';
import {
  DeleteObjectCommand,
  GetObjectCommand,
  HeadObjectCommand,
  ListObjectsV2Command,
  PutObjectCommand,
  RestoreObjectCommand,
  S3Client,
  type S3ServiceException,
} from '@aws-sdk/client-s3';
import type { S3Location, StorageClass } from '../../../platform/config/urls/s3-url.ts';
import { LIMITS } from '../../../platform/limits.ts';
import { withDeadline } from '../../../platform/deadline.ts';
import type { Report } from '../../stage.ts';
import { reasonOf } from '../retries.ts';

/** Timeouts for connecting to S3, and for a whole request, which may upload a part. */
const S3_CONNECT_MS = 5_000;
const S3_REQUEST_MS = 60_000;

/** The object is in Glacier and must be restored before it can be read. */
export class InGlacier extends Error {}

interface ObjectsOptions {
  readonly report?: Report;
  /** Aborts the requests in progress. */
  readonly stop?: AbortSignal;
  readonly requestMs?: number;
}

const PERMISSIONS = {
  PutObject: 's3:PutObject',
  // Without s3:ListBucket, S3 responds with 403 instead of 404 for an object that does not exist yet.
  HeadObject: 's3:GetObject and s3:ListBucket',
  GetObject: 's3:GetObject',
  ListObjectsV2: 's3:ListBucket',
  RestoreObject: 's3:RestoreObject',
  DeleteObject: 's3:DeleteObject',
} as const;
type Operation = keyof typeof PERMISSIONS;

export class Objects {
  private readonly location: S3Location;
  private readonly options: ObjectsOptions;
  private readonly client: S3Client;
  private coldClass: StorageClass;

  constructor(location: S3Location, options: ObjectsOptions = {}) {
    this.location = location;
    this.options = options;
    this.coldClass = location.storageClass ?? 'GLACIER';
    const { endpoint } = location;
    this.client = new S3Client({
      requestHandler: { connectionTimeout: S3_CONNECT_MS },
      // S3-compatible servers have one region and no per-bucket DNS names.
      ...(endpoint !== undefined && {
        endpoint,
        forcePathStyle: true,
        region: process.env['AWS_REGION'] || 'us-east-1',
      }),
    });
  }

  /** Like `put`, in the storage class for objects that are rarely read. */
  async putCold(name: string, body: Uint8Array): Promise<void> {
    try {
      await this.put(name, body, this.coldClass);
    } catch (error) {
      if (codeOf(error) !== 'InvalidStorageClass' || this.location.storageClass !== undefined) throw error;
      this.options.report?.('warn', 'the S3 server has no storage class GLACIER; using STANDARD', {
        setting: '--s3-storage-class',
      });
      this.coldClass = 'STANDARD';
      await this.put(name, body);
    }
  }

  /** Resolves when S3 has confirmed that it has exactly these bytes. */
  async put(name: string, body: Uint8Array, storageClass: StorageClass = 'STANDARD'): Promise<void> {
    const hash = hashOf(body);
    // An interrupted export may already have uploaded the same object.
    if (await this.has(name, body.length, hash)) return;
    const input = { ...this.at(name), Body: body, ChecksumSHA256: hash, StorageClass: storageClass };
    await this.call('PutObject', name, (options) => this.client.send(new PutObjectCommand(input), options));
    if (await this.has(name, body.length, hash)) return;
    throw new Error(`S3 does not confirm the checksum of ${this.location.prefix}${name}`);
  }

  /**
   * Checks that `put` would work, without storing anything: S3 authorizes an upload before it rejects its
   * wrong checksum. Returns false if the server lacks the storage class.
   */
  async canPut(name: string, storageClass: StorageClass): Promise<boolean> {
    await this.has(name, 0, '');
    const ContentMD5 = createHash('md5').update('other').digest('base64');
    const input = { ...this.at(name), Body: 'probe', ContentMD5, StorageClass: storageClass };
    try {
      await this.call('PutObject', name, (options) => this.client.send(new PutObjectCommand(input), options));
    } catch (error) {
      if (codeOf(error) === 'InvalidStorageClass') return false;
      if (/^(?:Bad|Invalid)Digest$/.test(codeOf(error))) return true;
      throw error;
    }
    // The server ignores checksums.
    const removal = new DeleteObjectCommand(this.at(name));
    await this.call('DeleteObject', name, (options) => this.client.send(removal, options));
    return true;
  }

  private async has(name: string, bytes: number, hash: string): Promise<boolean> {
    try {
      const command = new HeadObjectCommand({ ...this.at(name), ChecksumMode: 'ENABLED' });
      const head = await this.call('HeadObject', name, (options) => this.client.send(command, options));
      // Some servers keep no checksums.
      return head.ContentLength === bytes && (head.ChecksumSHA256 ?? hashOf(await this.get(name))) === hash;
    } catch (error) {
      if (codeOf(error) === 'NotFound' || error instanceof InGlacier) return false;
      throw error;
    }
  }

  /** @throws InGlacier */
  async get(name: string): Promise<Uint8Array> {
    try {
      return await this.call('GetObject', name, async (options) => {
        const { Body } = await this.client.send(new GetObjectCommand(this.at(name)), options);
        return Body!.transformToByteArray();
      });
    } catch (error) {
      if (codeOf(error) === 'InvalidObjectState') throw new InGlacier();
      throw error;
    }
  }

  /** Requests the restore of an object from Glacier. It becomes readable some hours later. */
  async request(name: string): Promise<void> {
    const how = { Days: LIMITS.archiveDays, GlacierJobParameters: { Tier: 'Standard' } } as const;
    const command = new RestoreObjectCommand({ ...this.at(name), RestoreRequest: how });
    try {
      await this.call('RestoreObject', name, (options) => this.client.send(command, options));
    } catch (error) {
      // InvalidObjectState means that the object's storage class needs no restore.
      if (!['RestoreAlreadyInProgress', 'InvalidObjectState'].includes(codeOf(error))) throw error;
    }
  }

  /** Lists the object names that begin with `start`. */
  async list(start: string): Promise<string[]> {
    const names: string[] = [];
    const { bucket: Bucket, prefix } = this.location;
    let token: string | undefined;
    do {
      const from = token === undefined ? {} : { ContinuationToken: token };
      const command = new ListObjectsV2Command({ Bucket, Prefix: `${prefix}${start}`, ...from });
      const page = await this.call('ListObjectsV2', start, (options) => this.client.send(command, options));
      for (const { Key } of page.Contents ?? []) names.push(Key!.slice(prefix.length));
      token = page.NextContinuationToken;
    } while (token !== undefined);
    return names;
  }

  /** The SDK's own request timeout covers neither the body of a response nor the search for credentials. */
  private async call<Result>(
    operation: Operation,
    name: string,
    send: (options: { abortSignal: AbortSignal }) => Promise<Result>,
  ): Promise<Result> {
    const { requestMs = S3_REQUEST_MS, stop } = this.options;
    try {
      const late = `timed out after ${requestMs} ms`;
      return await withDeadline(requestMs, late, (abortSignal) => send({ abortSignal }), stop);
    } catch (error) {
      const { bucket, prefix } = this.location;
      const why = `${reasonOf(error)}${adviceFor(error as Partial<S3ServiceException>, operation)}`;
      throw new Error(`${operation} of s3://${bucket}/${prefix}${name} failed: ${why}`, { cause: error });
    }
  }

  private at(name: string): { Bucket: string; Key: string } {
    return { Bucket: this.location.bucket, Key: `${this.location.prefix}${name}` };
  }
}

function hashOf(body: Uint8Array): string {
  return createHash('sha256').update(body).digest('base64');
}

/** S3's error code in an error of `call`. */
function codeOf(error: unknown): string {
  return ((error as Error).cause as Error | undefined)?.name ?? '';
}

function adviceFor(
  { name = '', message = '', $metadata }: Partial<S3ServiceException>,
  operation: Operation,
): string {
  const status = $metadata?.httpStatusCode;
  if (name === 'InvalidStorageClass') return ' (set --s3-storage-class to a class that the server has)';
  if (name === 'NoSuchBucket') return ' (create the bucket, or correct --s3)';
  if (/^(?:CredentialsProviderError|InvalidAccessKeyId|SignatureDoesNotMatch|ExpiredToken)$/.test(name))
    return ' (check the credentials, such as AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY)';
  // A response to HEAD has no body, and so no error code.
  const isWrongRegion = status === 301 || (status === 400 && operation === 'HeadObject');
  if (isWrongRegion || /region/i.test(message)) return ' (check that AWS_REGION is the region of the bucket)';
  if (status === 403)
    return ` (status 403: the credentials must be valid and have the permission ${PERMISSIONS[operation]})`;
  return status === undefined ? '' : ` (status ${status})`;
}
