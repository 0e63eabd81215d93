/**
 * Creates uWebSockets.js apps that speak TLS 1.2 and 1.3.
 *
 * uWS reads the certificate and key from files, once. To ensure that it reads exactly what was validated,
 * both are written to temporary files for that moment, on a memory-backed file system if there is one.
 */
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { TemplatedApp } from 'uWebSockets.js';
import type { Certificate } from '../../../platform/config/certificate.ts';
import { TLS_CIPHERS } from './listener.ts';
import type { Uws } from './load-uws.ts';

const MEMORY_FOLDER = '/dev/shm';

/** @throws Error when no temporary folder can be written */
export function createTlsApp(uws: Uws, { chain, key }: Certificate): TemplatedApp {
  const folder = privateFolder();
  try {
    const files = { cert_file_name: join(folder, 'cert.pem'), key_file_name: join(folder, 'key.pem') };
    writeFileSync(files.cert_file_name, chain, { mode: 0o600 });
    writeFileSync(files.key_file_name, key, { mode: 0o600 });
    return uws.SSLApp({ ...files, ssl_ciphers: TLS_CIPHERS });
  } finally {
    rmSync(folder, { recursive: true, force: true });
  }
}

/** Creates a folder that only this user can read. */
function privateFolder(): string {
  const name = 'holdfast-tls-';
  try {
    return mkdtempSync(join(MEMORY_FOLDER, name));
  } catch {
    return mkdtempSync(join(tmpdir(), name));
  }
}
