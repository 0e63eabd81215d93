/** For `describe.skipIf(etcdMissing)`: true if test/servers/setup.ts found no etcd and could not make one. */
export const etcdMissing = (process.env['HOLDFAST_ETCD_MISSING'] ?? '') !== '';
