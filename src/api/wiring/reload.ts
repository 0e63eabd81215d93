/** The API keys, the certificate and the cluster key of a process, which follow their files while it runs. */
import { type Callers, readKeysFile } from '../../platform/config/access/keys.ts';
import { type Certificate, readCertificate, type TlsFiles } from '../../platform/config/certificate.ts';
import { readSecret } from '../../platform/config/secret.ts';
import { CLUSTER_KEY_BYTES, type Settings } from '../../platform/config/settings.ts';
import type { ShardSettings } from '../../platform/config/shards.ts';
import { readPem } from '../../platform/config/text-file.ts';
import type { Log } from '../../platform/log.ts';
import {
  collectorSecrets,
  extraAuthorities,
  kafkaSecrets,
  shardSecrets,
} from '../../platform/secrets/outgoing.ts';
import { checkComplete, validityOf } from '../../platform/secrets/validity.ts';
import { type Expiries, type Secret, SecretWatcher, versionOf } from '../../platform/secrets/watcher.ts';
import type { Front } from './front.ts';
import type { Listener } from '../transports/listeners/listener.ts';

interface Users {
  readonly front: Front;
  readonly listener: Listener;
  readonly shards: () => readonly ShardSettings[];
}

export class ServerSecrets {
  readonly watcher: SecretWatcher;
  callers: Callers | undefined;
  certificate: Certificate | undefined;
  clusterKey: Uint8Array | undefined;
  private users: Users | undefined;

  /** Reads the files. @throws ConfigError */
  constructor({ keys, tls, clusterKey, clusterKeyFile, kafka, traces }: Settings, log: Log) {
    this.clusterKey = clusterKey;
    const secrets: Secret[] = [];
    if (keys !== undefined) secrets.push(this.openKeys(keys));
    if (tls !== undefined) secrets.push(this.openCertificate(tls));
    if (clusterKeyFile !== undefined) secrets.push(this.openClusterKey(clusterKeyFile));
    if (traces !== undefined) secrets.push(...collectorSecrets());
    secrets.push(...kafkaSecrets(kafka), ...extraAuthorities());
    this.watcher = new SecretWatcher(
      () => [...secrets, ...(this.users?.shards() ?? []).flatMap(shardSecrets)],
      log,
    );
  }

  /** Also loads the changes since the files were first read. */
  watch(users: Users): Promise<void> {
    this.users = users;
    return this.watcher.start();
  }

  private openKeys(path: string): Secret {
    const version = versionOf([path]);
    this.callers = readKeysFile(path);
    const paths = (): string[] => [path, ...this.callers!.issuers.flatMap(({ jwksFile }) => jwksFile ?? [])];
    return {
      name: 'keys',
      title: 'API keys',
      afterFailure: 'the old ones stay valid',
      get paths() {
        return paths();
      },
      // The paths of JWKS files were unknown until they had been read, so the first poll reads them again.
      ...(paths().length === 1 && { initial: { version } }),
      load: () => {
        this.callers = readKeysFile(path);
        return { fields: this.users!.front.replaceCallers(this.callers) };
      },
    };
  }

  private openCertificate(files: TlsFiles): Secret {
    const paths = [files.cert, files.key];
    const version = versionOf(paths);
    this.certificate = readCertificate(files, Date.now());
    const expiries = (): Expiries => ({ server: validityOf(this.certificate!.chain, 'chain').until });
    const load: Secret['load'] = async () => {
      const certificate = readCertificate(files, Date.now());
      checkComplete(readPem(files.cert, 'the certificate'));
      // Each replacement costs uWebSockets.js some memory for good, so files that were only touched get none.
      if (certificate.chain !== this.certificate!.chain)
        await this.users!.listener.replaceCertificate(certificate);
      this.certificate = certificate;
      return { expiries: expiries(), fields: { expires: new Date(certificate.expiresAt).toISOString() } };
    };
    return { name: 'server', title: 'certificate', paths, initial: { version, expiries: expiries() }, load };
  }

  private openClusterKey(path: string): Secret {
    const load: Secret['load'] = () => {
      this.clusterKey = readSecret(path, 'cluster-key', CLUSTER_KEY_BYTES);
      return {};
    };
    return { name: 'cluster-key', title: 'cluster key', paths: [path], load };
  }
}
