/** An S3 server (versitygw) on 127.0.0.1 that stores its objects as files, for `holdfast up --full` and the tests. */
import { mkdirSync } from 'node:fs';
import { join } from 'node:path';
import { BucketAlreadyOwnedByYou, CreateBucketCommand, S3Client } from '@aws-sdk/client-s3';
import { poll, Supervisor } from './supervisor.ts';

export interface S3Credentials {
  readonly accessKeyId: string;
  readonly secretAccessKey: string;
}

/** The options that an `@aws-sdk/client-s3` client needs to reach the server. */
export interface S3Access {
  readonly endpoint: string;
  readonly region: string;
  readonly forcePathStyle: true;
  readonly credentials: S3Credentials;
}

export class S3Server extends Supervisor {
  readonly access: S3Access;

  /** @param folder for the objects and the log; it is kept when the server ends */
  constructor(command: string, folder: string, port: number, credentials: S3Credentials) {
    const endpoint = `http://127.0.0.1:${port}`;
    const objects = join(folder, 'objects');
    const args = ['--port', `127.0.0.1:${port}`, '--quiet', 'posix', objects];
    // The keys are passed in the environment, because other users can read command lines.
    const keys = { ROOT_ACCESS_KEY: credentials.accessKeyId, ROOT_SECRET_KEY: credentials.secretAccessKey };
    super({
      name: 'versitygw',
      log: join(folder, 's3.log'),
      truncatesLog: true,
      prepare: () => {
        mkdirSync(objects, { recursive: true });
        return { command, args, env: { ...process.env, ...keys } };
      },
      // The request is not signed, so any status counts.
      isReady: () => poll(endpoint).then(() => true),
    });
    this.access = { endpoint, region: 'us-east-1', forcePathStyle: true, credentials };
  }

  /** Creates the bucket unless it exists. */
  async createBucket(name: string): Promise<void> {
    const client = new S3Client(this.access);
    try {
      await client.send(new CreateBucketCommand({ Bucket: name }));
    } catch (error) {
      if (!(error instanceof BucketAlreadyOwnedByYou)) throw error;
    } finally {
      client.destroy();
    }
  }
}
