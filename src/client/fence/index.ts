/**
 * `import … from 'holdfast/fence'` refuses writers that lost their lock, at what the lock protects.
 *
 * @module holdfast/fence
 */
export {
  fenceRequests,
  FENCING_TOKEN_HEADER,
  type FencedRequest,
  type FencedResponse,
  type FenceOptions,
} from './http.ts';
export { MemoryTokens } from './memory.ts';
export {
  fencedUpdate,
  fenceTransaction,
  POSTGRES_FENCE_TABLE,
  PostgresTokens,
  type FencedUpdate,
  type PostgresClient,
} from './postgres.ts';
export { fencedCommand, RedisTokens, type RedisClient } from './redis.ts';
export { fencedPut, type S3Client, type S3Object } from './s3.ts';
export { StaleTokenError, type TokenStore } from './token.ts';
