import { vi } from 'vitest';
import type { S3Server } from '../../../harness/servers/s3.ts';

/** Makes the AWS SDK use this server's keys and no others, until `vi.unstubAllEnvs`. */
export function useCredentials({ client }: S3Server): void {
  vi.stubEnv('AWS_ACCESS_KEY_ID', client.credentials.accessKeyId);
  vi.stubEnv('AWS_SECRET_ACCESS_KEY', client.credentials.secretAccessKey);
  vi.stubEnv('AWS_REGION', client.region);
  vi.stubEnv('AWS_PROFILE', undefined);
  vi.stubEnv('AWS_EC2_METADATA_DISABLED', 'true');
}
