/** For `describe.skipIf(etcdMissing)`: true if test/servers/setup.ts found no etcd and could not build one. */
export const etcdMissing = (process.env['HOLDFAST_ETCD_MISSING'] ?? '') !== '';
