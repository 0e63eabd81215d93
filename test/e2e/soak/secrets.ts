/** The files with the secrets of the soak test's deployment, which all its processes share. */
import { randomBytes } from 'node:crypto';
import { renameSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { makeKey } from '../../../src/platform/config/access/keys.ts';

export interface Certificate {
  readonly cert: string;
  readonly key: string;
}

type Key = ReturnType<typeof makeKey>;

/** Each principal has a namespace of its own, and both use the same lock names. */
export const NAMESPACES = { billing: 'default', shop: 'tenant' } as const;
export type Principal = keyof typeof NAMESPACES;
export const PRINCIPALS = Object.keys(NAMESPACES) as Principal[];

/** Several times what the clients use, even while a failover counts locks twice. Only a leak reaches them. */
const QUOTAS = { locks: 1_000, waiters: 200, sessions: 100, sockets: 50 };

export class Secrets {
  readonly operator = makeKey();
  /** The keys of floods, and of the applications beside them. */
  readonly flood = makeKey();
  readonly holder = makeKey();
  /** The keys that the clients use. */
  keys = newKeys();
  private readonly folder: string;
  private readonly certificates: readonly Certificate[];
  private certificatesWritten = 0;

  constructor(folder: string, certificates: readonly Certificate[]) {
    this.folder = folder;
    this.certificates = certificates;
    this.writeKeys(this.keys);
    this.writeCertificate();
    this.writeClusterKey();
  }

  /** Each file has the name of its flag. */
  get flags(): string[] {
    return ['keys', 'tls-cert', 'tls-key', 'cluster-key'].flatMap((name) => [
      `--${name}`,
      join(this.folder, name),
    ]);
  }

  writeKeys(...valid: readonly Record<Principal, Key>[]): void {
    const ofClients = valid.flatMap((keys) =>
      PRINCIPALS.map((principal) => {
        const { id, hash } = keys[principal];
        return { id, hash, principal, namespace: NAMESPACES[principal], rights: ['lock'] };
      }),
    );
    const { id, hash } = this.operator;
    const keys = [
      { id, hash, principal: 'operator', rights: ['admin', 'operate'] },
      { id: this.flood.id, hash: this.flood.hash, principal: 'flood', rights: ['admin'] },
      { id: this.holder.id, hash: this.holder.hash, principal: 'holder', rights: ['lock'] },
      ...ofClients,
    ];
    const limits = [
      ...PRINCIPALS.map((principal) => ({ principal, ...QUOTAS })),
      { namespace: NAMESPACES.shop, locks: QUOTAS.locks },
      { principal: 'holder', requestsPerSecond: 2_000, burst: 25_000 },
    ];
    this.replace('keys', JSON.stringify({ keys, limits }));
  }

  writeCertificate(): void {
    const { cert, key } = this.certificates[this.certificatesWritten++ % this.certificates.length];
    this.replace('tls-cert', cert);
    this.replace('tls-key', key);
  }

  writeClusterKey(): void {
    this.replace('cluster-key', randomBytes(32).toString('hex'));
  }

  private replace(name: string, text: string): void {
    const path = join(this.folder, name);
    writeFileSync(`${path}.new`, text, { mode: 0o600 });
    renameSync(`${path}.new`, path);
  }
}

export function newKeys(): Record<Principal, Key> {
  return { billing: makeKey(), shop: makeKey() };
}
