/** For `describe.skipIf(haproxyMissing)`: true if test/servers/setup.ts found no HAProxy. */
export const haproxyMissing = (process.env['HOLDFAST_HAPROXY_MISSING'] ?? '') !== '';
