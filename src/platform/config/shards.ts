/**
 * The shards file (`shards.yaml`) lists the stores of the locks and the share of
 * slots that each should get. Once the cluster exists, a slot's record in a
 * shard decides where the slot is, not this file.
 */
import { dirname, resolve } from 'node:path';
import { isDeepStrictEqual } from 'node:util';
import * as z from 'zod';
import { LIMITS } from '../limits.ts';
import { parseEndpoint } from './urls/address.ts';
import { ConfigError, shown, withoutPassword } from './error.ts';
import { absolutePath, hasVariable } from './path.ts';
import { checkPlaces, type PlaceSettings, placesSchema } from './places.ts';
import { integer, oneOf, strict } from './schema.ts';
import { checkReadable, configErrorOf, readYaml } from './yaml.ts';

export interface ShardSettings {
  readonly name: string;
  readonly engine: 'etcd' | 'embedded';
  /** Origins such as `http://127.0.0.1:2379`, with this process's region first. Empty for embedded shards. */
  readonly endpoints: readonly string[];
  /** Share of the slots, relative to the other shards. A shard with weight 0 gets no slots. */
  readonly weight: number;
  /** Absolute paths of PEM files. */
  readonly tls?: { readonly ca?: string; readonly cert?: string; readonly key?: string };
  /** `passwordFile` is an absolute path. */
  readonly auth?: { readonly username: string; readonly passwordFile: string };
  /** The size at which etcd rejects writes. Needed for etcd versions that do not report it. */
  readonly quotaBytes?: number;
  /** The shard's place, if the file defines places. */
  readonly place?: PlaceSettings;
  /** `endpoints` grouped by region, for a multi-region place. */
  readonly byRegion?: Readonly<Record<string, readonly string[]>>;
  /** For a multi-region place: how many leading `endpoints` are in this process's region. */
  readonly near?: number;
}

export interface ShardsFile {
  readonly slots: number;
  readonly shards: readonly ShardSettings[];
  /** If undefined, there is a single unnamed place. */
  readonly places?: readonly PlaceSettings[] | undefined;
}

const ENDPOINTS_MAX = 16;
const WEIGHT_MAX = 1_000;

const WHAT = 'the shards file';

function text(allowed: string) {
  return z.string(allowed).min(1, allowed).max(1_024, allowed);
}

const NAME = 'a name of 1–32 characters a–z, 0–9 and -';
const ENGINE = 'etcd or embedded';
const ENDPOINTS = `1–${ENDPOINTS_MAX} addresses such as http://127.0.0.1:2379`;
const NO_PLACES = 'nothing, because the file has no places';
const PLACE = 'the name of one of the places';
const BY_REGION = 'addresses for each region of the place, such as {us-east: [http://10.0.0.1:2379]}';
const QUOTA = "a number of bytes: etcd's --quota-backend-bytes";
const SHARDS = `a list of 1–${LIMITS.shardsMax} shards`;
/**
 * Records, keys and tables are laid out for this number of slots. The setting exists only so that a different
 * number is rejected.
 */
const SLOTS = `${LIMITS.slots}, the only number this version supports`;

/** A list, or a comma-separated string as etcdctl accepts it. */
const endpoints = z.preprocess(
  (value) => (typeof value === 'string' ? splitEndpoints(value) : value),
  z.array(text(ENDPOINTS), ENDPOINTS).min(1, ENDPOINTS).max(ENDPOINTS_MAX, ENDPOINTS),
);

/**
 * A string that contains a password is not split, or an error could show the part of the password before a
 * comma.
 */
function splitEndpoints(text: string): string[] {
  if (withoutPassword(text) !== text) return [text];
  return text.split(/[\s,]+/).filter((one) => one !== '');
}

const shardSettings = {
  name: z.string(NAME).regex(/^[a-z0-9-]{1,32}$/, NAME),
  engine: oneOf(['etcd', 'embedded'], ENGINE),
  endpoints: endpoints.optional(),
  weight: integer(0, WEIGHT_MAX).default(1),
  tls: strict({
    ca: text('the path of a PEM file').optional(),
    cert: text('the path of a PEM file').optional(),
    key: text('the path of a PEM file').optional(),
  }).optional(),
  auth: strict({
    username: text('the name of an etcd user'),
    passwordFile: text('the path of a file that holds the password'),
  }).optional(),
  quotaBytes: integer(1, Number.MAX_SAFE_INTEGER, QUOTA).optional(),
};

const shardSchema = strict({ ...shardSettings, place: z.never(NO_PLACES).optional() });
const placedShardSchema = strict({
  ...shardSettings,
  endpoints: z.record(z.string(), endpoints, BY_REGION).optional(),
  place: z.string(PLACE),
});

const slots = integer(LIMITS.slots, LIMITS.slots, SLOTS).default(LIMITS.slots);

const fileSchema = strict({
  slots,
  shards: z.array(shardSchema, SHARDS).min(1, SHARDS).max(LIMITS.shardsMax, SHARDS),
  places: z.undefined().optional(),
});
const placedFileSchema = strict({
  slots,
  shards: z.array(placedShardSchema, SHARDS).min(1, SHARDS).max(LIMITS.shardsMax, SHARDS),
  places: placesSchema,
});

type ShardInput = z.infer<typeof shardSchema>;
type PlacedShardInput = z.infer<typeof placedShardSchema>;

/**
 * Reads and checks a shards file. Relative paths in it are relative to its folder.
 *
 * @param region where this process runs, if the file has places: it prefers the addresses of that region
 * @throws ConfigError with one line: file, setting, value, what is allowed
 */
export function readShardsFile(path: string, region?: string): ShardsFile {
  return checkShards(readYaml(path, WHAT), path, region);
}

/**
 * Reads and checks a shards file like `readShardsFile`, to be sent to a running process. Paths in it
 * become absolute. The files that they name need to exist only where that process runs.
 *
 * @throws ConfigError
 */
export function readShardsRequest(path: string): object {
  const content = readYaml(path, WHAT) as { readonly shards: readonly object[] };
  const { shards } = checkContent(content, path, new ShardReader(path, () => {}));
  const withPaths = shards.map(({ engine, tls, auth }, i) => ({ ...content.shards[i], engine, tls, auth }));
  return { ...content, shards: withPaths };
}

/**
 * @param content the file as plain values
 * @param path the name of the file in messages
 * @throws ConfigError
 */
export function checkShards(content: unknown, path: string, region?: string): ShardsFile {
  return checkContent(content, path, new ShardReader(path, checkReadable), region);
}

function checkContent(content: unknown, path: string, reader: ShardReader, region?: string): ShardsFile {
  if (typeof content === 'object' && content !== null && 'places' in content)
    return checkPlacedShards(content, path, reader, region);
  const parsed = fileSchema.safeParse(content);
  if (!parsed.success) throw configErrorOf(parsed.error, path, content);
  const shards = parsed.data.shards.map((shard, index) => reader.shard(shard, `shards[${index}]`));
  if (shards.every((shard) => shard.weight === 0)) {
    throw new ConfigError(`${path}: shards[0].weight is 0 like all others; allowed: at least one above 0`);
  }
  return { slots: parsed.data.slots, shards };
}

/** Like `checkContent`, for a file with places. */
function checkPlacedShards(
  content: object,
  path: string,
  reader: ShardReader,
  region: string | undefined,
): ShardsFile {
  const parsed = placedFileSchema.safeParse(content);
  if (!parsed.success) throw configErrorOf(parsed.error, path, content);
  const { places, slots } = parsed.data;
  checkPlaces(places, path);
  const shards = parsed.data.shards.map((shard, i) =>
    reader.placedShard(shard, `shards[${i}]`, places, region),
  );
  const empty = places.findIndex(
    ({ name }) => !shards.some(({ place, weight }) => place!.name === name && weight > 0),
  );
  if (empty >= 0)
    throw new ConfigError(
      `${path}: places[${empty}].name is ${shown(places[empty].name)}; allowed: a place that has a shard with a weight above 0`,
    );
  return { slots, shards, places };
}

/** Puts the given region's addresses first, if the shard spans several regions. */
export function nearFirst(shard: ShardSettings, region: string | undefined): ShardSettings {
  if (shard.byRegion === undefined) return shard;
  const near = new Set(shard.byRegion[region ?? '']);
  return { ...shard, endpoints: [...new Set([...near, ...shard.endpoints])], near: near.size };
}

/** Lists the changed settings that a process reads only when it opens the shard. */
export function changedConnection(before: ShardSettings, after: ShardSettings): string[] {
  const comparable = ({ endpoints, byRegion = {}, tls, auth, quotaBytes }: ShardSettings) => ({
    endpoints: [
      endpoints.toSorted(),
      Object.keys(byRegion)
        .sort()
        .map((region) => byRegion[region].toSorted()),
    ],
    tls: [tls?.ca, tls?.cert, tls?.key],
    auth: [auth?.username, auth?.passwordFile],
    quotaBytes,
  });
  const [a, b] = [before, after].map(comparable);
  return (Object.keys(a) as (keyof typeof a)[]).filter((name) => !isDeepStrictEqual(a[name], b[name]));
}

/** Checks what the schema cannot: rules between settings and between shards. */
class ShardReader {
  private readonly path: string;
  private readonly folder: string;
  private readonly names = new Set<string>();
  private readonly owners = new Map<string, string>();
  private readonly checkFile: typeof checkReadable;

  /** @param checkFile called for each file that a setting names */
  constructor(path: string, checkFile: typeof checkReadable) {
    this.checkFile = checkFile;
    this.path = path;
    this.folder = dirname(resolve(path));
  }

  shard(input: ShardInput, at: string): ShardSettings {
    const { name, engine, weight } = input;
    if (this.names.has(name)) this.reject(`${at}.name`, name, 'a name that no other shard has');
    this.names.add(name);
    if (engine === 'embedded') return this.embedded(input, at);
    if (input.endpoints === undefined) this.reject(`${at}.endpoints`, undefined, ENDPOINTS);
    const endpoints = input.endpoints.map((one, i) => this.endpoint(one, `${at}.endpoints[${i}]`, name));
    const https = endpoints.filter((one) => one.startsWith('https:')).length;
    if (https !== 0 && https !== endpoints.length) {
      this.reject(`${at}.endpoints`, endpoints, 'either only http:// or only https:// addresses');
    }
    const tls = this.tls(input.tls, https !== 0, `${at}.tls`);
    const auth = this.auth(input.auth, `${at}.auth`);
    const { quotaBytes } = input;
    const optional = { ...(tls && { tls }), ...(auth && { auth }), ...(quotaBytes && { quotaBytes }) };
    return { name, engine, endpoints, weight, ...optional };
  }

  /** A shard of a file with places, whose members have addresses by region. */
  placedShard(
    { place: placeName, endpoints: byRegion = {}, ...input }: PlacedShardInput,
    at: string,
    places: readonly PlaceSettings[],
    region: string | undefined,
  ): ShardSettings {
    const place = places.find(({ name }) => name === placeName);
    if (place === undefined)
      this.reject(`${at}.place`, placeName, `one of the places ${places.map(({ name }) => name).join(', ')}`);
    if (input.engine === 'embedded')
      this.reject(`${at}.engine`, 'embedded', 'etcd, since processes of other regions must reach the shard');
    const { regions } = place;
    const unknown = Object.keys(byRegion).find((name) => !regions.includes(name));
    if (unknown !== undefined)
      this.reject(
        `${at}.endpoints`,
        { [unknown]: byRegion[unknown] },
        `regions of ${placeName}: ${regions.join(', ')}`,
      );
    const without = regions.find((name) => byRegion[name] === undefined);
    if (without !== undefined) this.reject(`${at}.endpoints.${without}`, undefined, ENDPOINTS);
    // Regions may share members.
    const endpoints = [...new Set(regions.flatMap((name) => byRegion[name]))];
    const shard = this.shard({ ...input, endpoints }, at);
    if (regions.length === 1) return { ...shard, place };
    const urls = regions.map((name) => [name, byRegion[name].map((one) => parseEndpoint(one).url)]);
    return nearFirst({ ...shard, place, byRegion: Object.fromEntries(urls) }, region);
  }

  private embedded(input: ShardInput, at: string): ShardSettings {
    for (const setting of ['endpoints', 'tls', 'auth', 'quotaBytes'] as const) {
      if (input[setting] === undefined) continue;
      const value = setting === 'endpoints' ? input.endpoints : 'set';
      this.reject(`${at}.${setting}`, value, 'nothing, an embedded shard is a folder under the data folder');
    }
    return { name: input.name, engine: 'embedded', endpoints: [], weight: input.weight };
  }

  /** Rejects an address that two shards share, because both would store their keys in the same etcd. */
  private endpoint(address: string, at: string, shard: string): string {
    if (hasVariable(withoutPassword(address))) {
      this.reject(at, address, 'a literal address, since variables are not expanded');
    }
    const url = URL.canParse(address) ? new URL(address) : undefined;
    if (url === undefined || (url.protocol !== 'http:' && url.protocol !== 'https:')) {
      this.reject(at, address, 'an http:// or https:// address');
    }
    if (url.username !== '' || url.password !== '') {
      this.reject(at, address, 'an address without a user name or password: use auth');
    }
    if (url.pathname !== '/' || url.search !== '' || url.hash !== '') {
      this.reject(at, address, 'an address without a path, such as http://127.0.0.1:2379');
    }
    const endpoint = parseEndpoint(address).url;
    const owner = this.owners.get(endpoint);
    if (owner !== undefined) this.reject(at, address, `an address that shard ${owner} does not have already`);
    this.owners.set(endpoint, shard);
    return endpoint;
  }

  private tls(input: ShardInput['tls'], https: boolean, at: string): ShardSettings['tls'] {
    if (input === undefined) return undefined;
    if (!https) this.reject(at, 'set', 'tls only with https:// endpoints');
    if ((input.cert === undefined) !== (input.key === undefined)) {
      const missing = input.cert === undefined ? 'cert' : 'key';
      this.reject(`${at}.${missing}`, undefined, 'cert and key together, or neither');
    }
    const tls: { ca?: string; cert?: string; key?: string } = {};
    for (const setting of ['ca', 'cert', 'key'] as const) {
      const file = input[setting];
      if (file !== undefined) tls[setting] = this.file(file, `${at}.${setting}`);
    }
    return tls;
  }

  private auth(input: ShardInput['auth'], at: string): ShardSettings['auth'] {
    if (input === undefined) return undefined;
    return { username: input.username, passwordFile: this.file(input.passwordFile, `${at}.passwordFile`) };
  }

  private file(path: string, at: string): string {
    const setting = `${this.path}: ${at}`;
    const absolute = absolutePath(path, this.folder, setting);
    this.checkFile(absolute, setting);
    return absolute;
  }

  private reject(setting: string, value: unknown, allowed: string): never {
    throw new ConfigError(`${this.path}: ${setting} is ${shown(value)}; allowed: ${allowed}`);
  }
}

/** Returns embedded shards named `s0`, `s1` and so on. storage/default-shards.ts decides how many. */
export function defaultShards(count = 1): ShardsFile {
  const shard = (i: number): ShardSettings => ({
    name: `s${i}`,
    engine: 'embedded',
    endpoints: [],
    weight: 1,
  });
  return { slots: LIMITS.slots, shards: Array.from({ length: count }, (_, i) => shard(i)) };
}
