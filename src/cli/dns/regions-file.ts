/**
 * Reads the list of regions for `holdfast dns`: where each can be reached, and which
 * networks are near it. deploy/dns/regions.yaml shows and explains all settings.
 */
import { isIPv4 } from 'node:net';
import * as z from 'zod';
import { ConfigError, shown } from '../../platform/config/error.ts';
import { integer, strict } from '../../platform/config/schema.ts';
import type { ShardsFile } from '../../platform/config/shards.ts';
import { configErrorOf, readYaml } from '../../platform/config/yaml.ts';

export interface RegionAddresses {
  /** The region's name in `places` of the shards file, and in `--region`. */
  readonly name: string;
  readonly addresses: readonly string[];
  /** The region's relative share of the clients that are not near any region. */
  readonly share: number;
  /** Clients in these networks are sent here: `203.0.113.0/24`. */
  readonly networks: readonly string[];
  /** The AWS region, and the id of its Route 53 health check. */
  readonly aws?: { readonly region: string; readonly healthCheck: string };
}

export interface RegionsFile {
  /** The DNS name that clients look up, without a trailing dot. */
  readonly name: string;
  readonly port: number;
  readonly tls: boolean;
  /** How many seconds clients may cache a response. */
  readonly ttl: number;
  /** The DNS servers of the zone, with their addresses. */
  readonly servers: Readonly<Record<string, string>>;
  /** In the order of the shards file. */
  readonly regions: readonly RegionAddresses[];
}

const WHAT = 'the list of regions';
const SHARE_MAX = 1_000;
const TTL_MAX = 86_400;
const ADDRESSES_MAX = 32;
const NETWORKS_MAX = 10_000;

const LABEL = 'a DNS label: 1–63 characters a–z, 0–9 and -';
const NAME = 'a DNS name such as locks.example.org';
const ADDRESS = 'an IPv4 address';
const ADDRESSES = `a list of 1–${ADDRESSES_MAX} IPv4 addresses`;
const NETWORK = 'an IPv4 network such as 203.0.113.0/24';
const NETWORKS = `a list of at most ${NETWORKS_MAX} IPv4 networks`;
const TLS = 'true or false';
const AWS_REGION = 'the name of a region at AWS, such as eu-west-1';
const CHECK = 'the id of a health check at Route 53';

const label = z.string(LABEL).regex(/^(?!-)[a-z0-9-]{1,63}(?<!-)$/, LABEL);
const address = z.string(ADDRESS).refine((text) => isIPv4(text), ADDRESS);
const network = z.string(NETWORK).refine(isNetwork, NETWORK);

const schema = strict({
  name: z
    .string(NAME)
    .max(200, NAME)
    .regex(/^((?!-)[a-z0-9-]{1,63}(?<!-)\.)+[a-z][a-z0-9-]*$/, NAME),
  port: integer(1, 65_535).default(7_420),
  tls: z.boolean(TLS).default(false),
  ttl: integer(5, TTL_MAX).default(30),
  servers: z.record(label, address).default({}),
  regions: z.record(
    label,
    strict({
      addresses: z.array(address, ADDRESSES).min(1, ADDRESSES).max(ADDRESSES_MAX, ADDRESSES),
      share: integer(0, SHARE_MAX).default(1),
      networks: z.array(network, NETWORKS).max(NETWORKS_MAX, NETWORKS).default([]),
      aws: strict({
        region: z.string(AWS_REGION).regex(/^[a-z]{2}(-[a-z]+)+-\d$/, AWS_REGION),
        healthCheck: z.string(CHECK).regex(/^[\w-]{1,64}$/, CHECK),
      }).optional(),
    }),
  ),
});

function isNetwork(text: string): boolean {
  const [start, bits, ...more] = text.split('/');
  return more.length === 0 && isIPv4(start) && /^\d{1,2}$/.test(bits ?? '') && Number(bits) <= 32;
}

/** Reads the file, which must name the same regions as the places in the shards file. @throws ConfigError */
export function readRegionsFile(path: string, { places }: ShardsFile): RegionsFile {
  const content = readYaml(path, WHAT);
  const parsed = schema.safeParse(content);
  if (!parsed.success) throw configErrorOf(parsed.error, path, content);
  const reject = (setting: string, value: unknown, allowed: string): never => {
    throw new ConfigError(`${path}: ${setting} is ${shown(value)}; allowed: ${allowed}`);
  };
  const { regions, ...rest } = parsed.data;
  const served = [...new Set(places?.flatMap((place) => place.regions))];
  if (served.length === 0) throw new ConfigError('the shards file has no places, so it defines no regions');
  for (const name of Object.keys(regions)) {
    if (!served.includes(name)) reject('regions', name, `those of the shards file: ${served.join(', ')}`);
  }
  for (const name of served) if (!(name in regions)) reject(`regions.${name}`, undefined, ADDRESSES);
  if (served.every((name) => regions[name].share === 0)) {
    reject(`regions.${served[0]}.share`, 0, 'at least one above 0');
  }
  return {
    ...rest,
    regions: served.map((name) => {
      const { aws, ...region } = regions[name];
      return { name, ...region, ...(aws && { aws }) };
    }),
  };
}
