/**
 * Rejects stale writers in Redis, using any client with `eval(script, keys, …)`. One script compares
 * the tokens and runs the write.
 */
import { type Command, planOf } from './redis-parts.ts';
import { checkToken, StaleTokenError, type TokenStore } from './token.ts';

/** The part of `ioredis` that is used here. */
export interface RedisClient {
  eval(script: string, keyCount: number, ...keysAndValues: (string | number)[]): Promise<unknown>;
}

/**
 * KEYS: the fence and the key to write. ARGV: the token, the command, the number of leading values for
 * every call, the number of further values per call, and the values. Returns the highest token and the
 * reply of each call.
 */
const SCRIPT = `
local highest = redis.call('GET', KEYS[1])
if highest and tonumber(highest) > tonumber(ARGV[1]) then return {highest} end
redis.call('SET', KEYS[1], ARGV[1])
local replies = {ARGV[1]}
if not KEYS[2] then return replies end
local from, step = 5 + tonumber(ARGV[3]), tonumber(ARGV[4])
for first = from, math.max(from, #ARGV), step do
  local values = {unpack(ARGV, 5, from - 1)}
  for i = first, math.min(first + step - 1, #ARGV) do values[#values + 1] = ARGV[i] end
  replies[#replies + 1] = redis.call(ARGV[2], KEYS[2], unpack(values))
end
return replies`;

/**
 * Runs a command on one key, such as `['SET', 'order:7', 'paid']`, and returns its reply. Rejects with
 * StaleTokenError for a stale writer. The highest token is stored under the key `fence`.
 *
 * Use it for reads too. They store the token, so no earlier holder can change what you have read.
 *
 * A command can have 7,997 values. These can have 100,000, still in one atomic step: SADD, SREM, HSET, HMSET,
 * HDEL, LPUSH, RPUSH, LPUSHX, RPUSHX, ZADD, ZREM, GEOADD, PFADD and XDEL. Any other long command rejects with
 * a `RangeError` and writes nothing.
 */
export async function fencedCommand(
  client: RedisClient,
  fence: string,
  fencingToken: number,
  command: Command,
): Promise<unknown> {
  checkToken(fencingToken);
  const [name, key, ...rest] = command;
  if (key === fence) throw new TypeError(`the token needs a key of its own, such as "fence:${key}"`);
  // ioredis sends the items of an array as separate values, so they must be counted.
  const values = rest.flat();
  const { headCount, partCount, merge } = planOf(name, values);
  const reply = await client.eval(SCRIPT, 2, fence, key, fencingToken, name, headCount, partCount, ...values);
  const [highest, ...replies] = reply as [string, ...unknown[]];
  if (Number(highest) > fencingToken) throw new StaleTokenError(fence, fencingToken, Number(highest));
  return (replies.length > 1 ? merge(replies) : replies[0]) ?? null;
}

/** Keeps the highest tokens of `fenceRequests` through a restart. It does not make several processes safe. */
export class RedisTokens implements TokenStore {
  readonly #client: RedisClient;
  readonly #prefix: string;

  constructor(client: RedisClient, prefix = 'holdfast:fence:') {
    this.#client = client;
    this.#prefix = prefix;
  }

  async raise(resource: string, token: number): Promise<number> {
    checkToken(token);
    const reply = await this.#client.eval(SCRIPT, 1, this.#prefix + resource, token);
    return Number((reply as [string])[0]);
  }
}
