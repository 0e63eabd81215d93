/** `--ca` and HOLDFAST_CA: an authority that the commands trust besides Node's own. */
import { certificatesIn } from '../../client/environment.ts';
import { ConfigError } from '../../platform/config/error.ts';
import { readPem } from '../../platform/config/text-file.ts';

let trusted: string | undefined;

/**
 * Applies to all later connections of this process, but not to its children.
 *
 * @throws ConfigError
 */
export function trustAuthority(flag: string | undefined): void {
  const value = (flag ?? process.env['HOLDFAST_CA'])?.trim();
  if (!value || value === trusted) return;
  const certificates = read(value, flag === undefined ? 'HOLDFAST_CA' : '--ca');
  // Importing this makes another thread open the file of NODE_EXTRA_CA_CERTS, which `run` would take for its caller's.
  const tls = process.getBuiltinModule('node:tls');
  tls.setDefaultCACertificates([...tls.getCACertificates(), ...certificates]);
  trusted = value;
}

function read(value: string, setting: string): readonly string[] {
  try {
    return certificatesIn(value, setting, (path) => readPem(path, `the file of ${setting}`));
  } catch (error) {
    throw new ConfigError((error as Error).message);
  }
}
