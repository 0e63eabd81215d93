/** The operator calls that inspect and change the shards (protocol/openapi/descriptions.ts). */
import { ConfigError } from '../../../../platform/config/error.ts';
import { checkShards } from '../../../../platform/config/shards.ts';
import type { ErrorCode } from '../../../../platform/errors.ts';
import { LIMITS } from '../../../../platform/limits.ts';
import type { Fields } from '../../../../protocol/json/fields.ts';
import type { QueryOf } from '../../../../protocol/openapi/routes.ts';
import type { Exchange } from '../exchange.ts';

interface WantedShards {
  readonly file: ReturnType<typeof checkShards>;
  readonly movesPerSecond: number | undefined;
  readonly version: number | undefined;
  readonly acceptAuditGap?: boolean;
}

/** The operations behind these calls, wired up in main.ts. */
export interface ShardOperations {
  status(isBrief: boolean): Promise<object>;
  plan(wanted: WantedShards): Promise<object>;
  planBalance(movesPerSecond?: number): Promise<object>;
  apply(wanted: WantedShards, by: string): Promise<object>;
  setPaused(paused: boolean, by: string, movesPerSecond?: number): Promise<void>;
  undo(by: string, movesPerSecond?: number): Promise<void>;
  restored(asked: Restored): Promise<object>;
  lost(shard: string, longestTtlMs?: number): Promise<object>;
}

interface Restored {
  readonly shard: string;
  readonly longestTtlMs: number | undefined;
  readonly acceptTwoHolders: boolean;
  readonly unnoticed: boolean;
}

/** An error that carries an API error code, with the reason as its message. */
interface Rejection extends Error {
  readonly code: ErrorCode;
}

export type ShardCall = 'plan' | 'apply' | 'pause' | 'resume' | 'undo' | 'restored' | 'lost';
/** The calls that concern the plan for all shards, rather than one shard. */
type PlanCall = Exclude<ShardCall, 'restored' | 'lost'>;

type LogError = (error: unknown, requestId: string) => void;

export function submitShardsStatus(
  operations: ShardOperations,
  exchange: Exchange,
  { brief }: QueryOf<'getShards'>,
  logError: LogError,
): void {
  if (!exchange.identity.can('operate') && !exchange.identity.can('inspect'))
    return exchange.forbidden(exchange.identity.rejectTo('operate'));
  settle(exchange, operations.status(brief), logError);
}

export function submitShardCall(
  operations: ShardOperations,
  exchange: Exchange,
  call: ShardCall,
  logError: LogError,
): void {
  const { identity } = exchange;
  if (!identity.can('operate')) return exchange.forbidden(identity.rejectTo('operate'));
  exchange.readBody(LIMITS.shardsBodyBytesMax, (fields) => {
    if (call === 'restored') return submitRestored(operations, exchange, fields, logError);
    if (call === 'lost') return submitLost(operations, exchange, fields, logError);
    const asked = readFields(exchange, call, fields);
    if (exchange.problems.length > 0) return exchange.malformed();
    settle(exchange, run(operations, call, asked, identity.principal), logError);
  });
}

/** The body fields that each call accepts. */
const FIELDS: Readonly<Record<PlanCall, readonly string[]>> = {
  plan: ['shards', 'slots', 'places', 'version', 'movesPerSecond', 'balance'],
  apply: ['shards', 'slots', 'places', 'version', 'movesPerSecond', 'acceptAuditGap'],
  pause: [],
  resume: ['movesPerSecond'],
  undo: ['movesPerSecond'],
};

interface Asked {
  /** undefined if `plan` should propose weights, or if the call takes no shards. */
  readonly file: WantedShards['file'] | undefined;
  readonly movesPerSecond: number | undefined;
  readonly version: number | undefined;
  readonly acceptAuditGap: boolean;
}

function readFields(exchange: Exchange, call: PlanCall, fields: Fields): Asked {
  const known = FIELDS[call];
  for (const name of Object.keys(fields)) if (!known.includes(name)) exchange.problem(name, 'is unknown');
  const { balance = false, acceptAuditGap = false } = fields;
  if (typeof acceptAuditGap !== 'boolean') exchange.problem('acceptAuditGap', 'must be true or false');
  if (typeof balance !== 'boolean') exchange.problem('balance', 'must be true or false');
  else if (balance && fields['shards'] !== undefined)
    exchange.problem('shards', 'must be absent with balance: weights are proposed for the existing shards');
  return {
    acceptAuditGap: acceptAuditGap === true,
    movesPerSecond: readNumber(exchange, fields, 'movesPerSecond', 1, LIMITS.movesPerSecondMax),
    version: readNumber(exchange, fields, 'version', 0, Number.MAX_SAFE_INTEGER),
    file: known.includes('shards') && balance === false ? readShards(exchange, fields) : undefined,
  };
}

async function run(
  operations: ShardOperations,
  call: PlanCall,
  { file, movesPerSecond, version, acceptAuditGap }: Asked,
  by: string,
): Promise<object> {
  switch (call) {
    case 'plan':
      if (file === undefined) return operations.planBalance(movesPerSecond);
      return operations.plan({ file, movesPerSecond, version });
    case 'apply': {
      const applied = await operations.apply({ file: file!, movesPerSecond, version, acceptAuditGap }, by);
      return { ...(await operations.status(true)), ...applied };
    }
    case 'undo':
      await operations.undo(by, movesPerSecond);
      break;
    case 'pause':
    case 'resume':
      await operations.setPaused(call === 'pause', by, movesPerSecond);
  }
  return operations.status(true);
}

function submitRestored(
  operations: ShardOperations,
  exchange: Exchange,
  fields: Fields,
  logError: LogError,
): void {
  const { acceptTwoHolders = false, unnoticed = false } = fields;
  const shard = readShard(exchange, fields, ['longestTtlMs', 'acceptTwoHolders', 'unnoticed']);
  if (typeof acceptTwoHolders !== 'boolean') exchange.problem('acceptTwoHolders', 'must be true or false');
  if (typeof unnoticed !== 'boolean') exchange.problem('unnoticed', 'must be true or false');
  const longestTtlMs = readNumber(exchange, fields, 'longestTtlMs', LIMITS.ttlMsMin, LIMITS.ttlMsMax);
  if (longestTtlMs !== undefined && acceptTwoHolders === true)
    exchange.problem('longestTtlMs', 'must be absent with acceptTwoHolders: there is no waiting period');
  if (exchange.problems.length > 0) return exchange.malformed();
  const asked = { shard, longestTtlMs, acceptTwoHolders, unnoticed } as Restored;
  settle(exchange, operations.restored(asked), logError);
}

function submitLost(
  operations: ShardOperations,
  exchange: Exchange,
  fields: Fields,
  logError: LogError,
): void {
  const shard = readShard(exchange, fields, ['longestTtlMs']);
  const longestTtlMs = readNumber(exchange, fields, 'longestTtlMs', LIMITS.ttlMsMin, LIMITS.ttlMsMax);
  if (exchange.problems.length > 0) return exchange.malformed();
  settle(exchange, operations.lost(shard, longestTtlMs), logError);
}

/** @param others the fields that are allowed in addition to `shard` */
function readShard(exchange: Exchange, fields: Fields, others: readonly string[]): string {
  for (const name of Object.keys(fields))
    if (name !== 'shard' && !others.includes(name)) exchange.problem(name, 'is unknown');
  const { shard } = fields;
  if (typeof shard !== 'string') exchange.problem('shard', 'must be the name of a shard');
  return shard as string;
}

function readNumber(
  exchange: Exchange,
  fields: Fields,
  name: string,
  min: number,
  max: number,
): number | undefined {
  const value = fields[name];
  if (value === undefined) return undefined;
  if (Number.isInteger(value) && (value as number) >= min && (value as number) <= max) return value as number;
  exchange.problem(name, `must be an integer from ${min} to ${max}`);
  return undefined;
}

function readShards(exchange: Exchange, { shards, slots, places }: Fields): WantedShards['file'] | undefined {
  try {
    const more = { ...(slots !== undefined && { slots }), ...(places !== undefined && { places }) };
    return checkShards({ shards, ...more }, 'the request');
  } catch (error) {
    if (!(error instanceof ConfigError)) throw error;
    exchange.problem('shards', error.message);
    return undefined;
  }
}

function settle(exchange: Exchange, work: Promise<object>, logError: LogError): void {
  work.then(
    (response) => exchange.json(200, JSON.stringify(response)),
    (error: unknown) => {
      if (error instanceof Error && error.name === 'OperatorRejection')
        return exchange.fault((error as Rejection).code, error.message);
      logError(error, exchange.requestId);
      exchange.fault('internal');
    },
  );
}
