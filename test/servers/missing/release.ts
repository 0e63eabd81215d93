/** For `describe.skipIf(releaseMissing)`: true if test/servers/setup.ts could not build the released version. */
export const releaseMissing = (process.env['HOLDFAST_RELEASE_MISSING'] ?? '') !== '';
