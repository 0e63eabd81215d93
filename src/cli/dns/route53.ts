/**
 * A change batch for Route 53: latency records, so that clients get the region that AWS
 * measures as the nearest. A region whose health check fails is removed from the responses.
 */
import { ConfigError } from '../../platform/config/error.ts';
import type { RegionsFile } from './regions-file.ts';

/** @throws ConfigError if a region has no `aws` */
export function route53Batch({ name, ttl, regions }: RegionsFile): object {
  return {
    Comment: 'Holdfast: the nearest region that serves locks',
    Changes: regions.map(({ name: region, addresses, aws }) => {
      if (aws === undefined) {
        throw new ConfigError(
          `regions.${region}.aws is missing; allowed: {region: eu-west-1, healthCheck: …}`,
        );
      }
      return {
        Action: 'UPSERT',
        ResourceRecordSet: {
          Name: `${name}.`,
          Type: 'A',
          SetIdentifier: region,
          Region: aws.region,
          TTL: ttl,
          ResourceRecords: addresses.map((Value) => ({ Value })),
          HealthCheckId: aws.healthCheck,
        },
      };
    }),
  };
}
