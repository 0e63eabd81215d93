/**
 * A real S3 server (versitygw) as a child process on 127.0.0.1, which keeps its objects as
 * files, for `holdfast up --full` and the tests. Go builds it once (cli/dev/programs/go-program.ts).
 */
import { mkdirSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import { BucketAlreadyOwnedByYou, CreateBucketCommand, S3Client } from '@aws-sdk/client-s3';
import { Child } from './children.ts';
import { provideGoProgram } from '../programs/go-program.ts';
import type { Say } from '../programs/provide.ts';

const VERSITYGW = {
  name: 'versitygw',
  source: 'github.com/versity/versitygw/cmd/versitygw',
  version: '1.8.0',
};
const READY_MS = 30_000;
const STOP_MS = 10_000;

export interface S3Credentials {
  readonly accessKeyId: string;
  readonly secretAccessKey: string;
}

/** What a client of `@aws-sdk/client-s3` needs to reach such a server. */
export interface S3Access {
  readonly endpoint: string;
  readonly region: string;
  readonly forcePathStyle: true;
  readonly credentials: S3Credentials;
}

export function provideS3(say?: Say): Promise<string> {
  return provideGoProgram(VERSITYGW, say);
}

export class S3Server {
  readonly access: S3Access;
  private readonly server: Child;

  private constructor(access: S3Access, server: Child) {
    this.access = access;
    this.server = server;
  }

  /** @param folder for the objects; kept when the server ends */
  static async start(
    program: string,
    folder: string,
    port: number,
    credentials: S3Credentials,
  ): Promise<S3Server> {
    const objects = join(folder, 'objects');
    mkdirSync(objects, { recursive: true });
    const { accessKeyId, secretAccessKey } = credentials;
    const args = ['--port', `127.0.0.1:${port}`, '--quiet', 'posix', objects];
    const child = new Child({
      command: program,
      args,
      stdio: ['ignore', 'ignore', 'pipe'],
      // Others see the flags of processes.
      env: { ...process.env, ROOT_ACCESS_KEY: accessKeyId, ROOT_SECRET_KEY: secretAccessKey },
    });
    let said = '';
    child.process.stderr!.setEncoding('utf8').on('data', (text: string) => (said = text));
    const endpoint = `http://127.0.0.1:${port}`;
    for (const until = Date.now() + READY_MS; !(await responses(endpoint)); await pause(20)) {
      if (child.isRunning && Date.now() < until) continue;
      await child.stop(STOP_MS);
      throw new Error(`versitygw does not answer (${await child.ended}). It said: ${said}`);
    }
    return new S3Server({ endpoint, region: 'us-east-1', forcePathStyle: true, credentials }, child);
  }

  get pid(): number | undefined {
    return this.server.pid;
  }

  /** Makes the bucket if there is none. */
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

  async stop(): Promise<void> {
    await this.server.stop(STOP_MS);
  }
}

/** Any answer will do, a rejection too. */
async function responses(endpoint: string): Promise<boolean> {
  try {
    await fetch(endpoint);
    return true;
  } catch {
    return false;
  }
}
