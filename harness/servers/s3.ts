/** A real S3 server for tests, on a free port. */
import { freePorts } from '../../src/cli/dev/servers/ports.ts';
import { provideProgram } from '../../src/cli/dev/programs/table.ts';
import { type S3Access, S3Server as Server } from '../../src/cli/dev/servers/s3.ts';

const CREDENTIALS = { accessKeyId: 'holdfast', secretAccessKey: 'holdfast-tests' };

export interface S3Server {
  /** The options that `new S3(…)` of `@aws-sdk/client-s3` needs to reach this server. */
  readonly client: S3Access;
  createBucket(name: string): Promise<void>;
  stop(): Promise<void>;
}

/** @param folder for the objects; kept when the server ends */
export async function startS3(folder: string): Promise<S3Server> {
  const [port] = await freePorts(1);
  const server = new Server((await provideProgram('s3')).path, folder, port, CREDENTIALS);
  await server.start();
  return {
    client: server.access,
    createBucket: (name) => server.createBucket(name),
    stop: () => server.stop(),
  };
}
