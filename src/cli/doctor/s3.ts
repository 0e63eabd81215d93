/** Checks that the sink may list, read and write its folder in S3. No object is stored. */
import { randomUUID } from 'node:crypto';
import { Objects } from '../../audit/archive/s3/objects.ts';
import type { S3Location } from '../../platform/config/urls/s3-url.ts';
import { Check, type Finding } from '../../platform/finding.ts';
import { LIMITS } from '../../platform/limits.ts';

export async function checkS3(location: S3Location): Promise<Finding[]> {
  const { bucket, prefix, storageClass } = location;
  const subject = `s3://${bucket}/${prefix}`;
  const objects = new Objects(location, { requestMs: LIMITS.adminCallMs });
  const name = `doctor-${randomUUID()}`;
  const reachable = new Check('s3.reachable', subject);
  const listed = await reachable.run(
    'check --s3, --s3-endpoint, AWS_REGION and the credentials',
    async () => {
      await objects.list(name);
      return reachable.ok('may list the folder');
    },
  );
  if (listed[0].status === 'fail') return listed;
  const permissions = new Check('s3.permissions', subject);
  const written = await permissions.run('allow s3:GetObject and s3:PutObject on the folder', async () => {
    const cold = storageClass ?? 'GLACIER';
    if (await objects.canPut(name, cold)) return permissions.ok('may read and write objects');
    const message = `the server has no storage class ${cold}`;
    const fix = 'set --s3-storage-class to a class that it has, such as STANDARD';
    if (storageClass !== undefined) return permissions.fail(message, fix);
    await objects.canPut(name, 'STANDARD');
    return permissions.warn(`${message}, so the sink uses STANDARD`, fix);
  });
  return [...listed, ...written];
}
