/**
 * Reloads the API keys and the TLS certificate of a running process. After a failure, the old ones stay in
 * use.
 */
import { readKeysFile } from '../platform/config/access/keys.ts';
import { readCertificate, type TlsFiles } from '../platform/config/certificate.ts';
import { ConfigError } from '../platform/config/error.ts';
import type { Log } from '../platform/log.ts';
import type { Front } from './front.ts';
import type { Listener } from './server/listener.ts';

/** @param path undefined if the process has no keys file */
export function reloadKeys(path: string | undefined, front: Front, log: Log): void {
  if (path === undefined) return;
  try {
    log.info({ ...front.replaceCallers(readKeysFile(path)) }, 'API keys reloaded');
  } catch (error) {
    if (!(error instanceof ConfigError)) throw error;
    log.error({}, `API keys not reloaded, the old ones stay valid: ${error.message}`);
  }
}

/** @param files undefined if the process doesn't use TLS */
export async function reloadCertificate(
  files: TlsFiles | undefined,
  listener: Listener,
  log: Log,
): Promise<void> {
  if (files === undefined) return;
  try {
    const certificate = readCertificate(files, Date.now());
    await listener.replaceCertificate(certificate);
    log.info({ expires: new Date(certificate.expiresAt).toISOString() }, 'certificate reloaded');
  } catch (error) {
    log.error({}, `certificate not reloaded, the old one stays in use: ${(error as Error).message}`);
  }
}
