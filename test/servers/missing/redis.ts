/** For `describe.skipIf(redisMissing)`: true if test/servers/setup.ts found no redis-server. */
export const redisMissing = (process.env['HOLDFAST_REDIS_SERVER_MISSING'] ?? '') !== '';
