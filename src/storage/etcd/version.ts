/**
 * Recommended etcd versions. Older ones can end leases that were renewed, or
 * report dead leases as alive. That costs availability but never safety, because
 * no response depends on a lease.
 */

/**
 * Returns a warning if `version` of a member is older than recommended, otherwise undefined.
 *
 * @param version empty if etcd denies its status
 */
export function versionWarning(version: string): string | undefined {
  if (version === '') return undefined;
  const match = /^v?(\d+)\.(\d+)\.(\d+)/.exec(version);
  if (match === null) return `etcd reports the version ${JSON.stringify(version)}, which is not understood`;
  const [major, minor, patch] = match.slice(1).map(Number);
  if (major !== 3 || minor > 6) return undefined;
  if (minor === 6 && patch >= 5) return undefined;
  if (minor === 5 && patch >= 23) return undefined;
  return `etcd ${version} can lose leases that are kept alive, which causes needless failovers; use 3.5.23, 3.6.5 or newer`;
}
