/** For `describe.skipIf(postgresMissing)`: true if test/servers/setup.ts found no PostgreSQL. */
export const postgresMissing = (process.env['HOLDFAST_POSTGRES_SERVER_MISSING'] ?? '') !== '';
