/**
 * `import … from 'holdfast/fence'` lets a protected resource reject writers that have lost their lock.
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
export { fencedPut, type S3Client, type S3Object, type S3Reader } from './s3.ts';
export { StaleTokenError, type TokenStore } from './token.ts';
