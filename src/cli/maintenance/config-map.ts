/** Records in Kubernetes that a cluster has been created. Unlike etcd's disks, a ConfigMap survives their loss. */
import { readFile } from 'node:fs/promises';
import type { IncomingMessage } from 'node:http';
import { request } from 'node:https';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { CommandError, Exit } from '../exit.ts';

const TIMEOUT_MS = 10_000;

export class ClusterConfigMap {
  readonly name: string;
  /** The folder with the pod's `token`, `ca.crt` and `namespace`. */
  private readonly account: string;

  constructor(name: string, account: string) {
    this.name = name;
    this.account = account;
  }

  /** @throws CommandError unless it is certain */
  async exists(): Promise<boolean> {
    return (await this.call('GET', '', [200, 404])) === 200;
  }

  /** A cluster must not be created if it can't be recorded afterwards. @throws CommandError */
  checkWritable(): Promise<void> {
    return this.apply('', '&dryRun=All');
  }

  /** @throws CommandError */
  record(clusterId: string): Promise<void> {
    return this.apply(clusterId, '');
  }

  /** It has no labels, so that neither Helm nor Argo CD takes it for theirs and deletes it. */
  private async apply(clusterId: string, more: string): Promise<void> {
    const body = { apiVersion: 'v1', kind: 'ConfigMap', metadata: { name: this.name }, data: { clusterId } };
    await this.call('PATCH', `?fieldManager=holdfast&force=true${more}`, [200, 201], JSON.stringify(body));
  }

  private async call(method: string, query: string, expected: readonly number[], body = ''): Promise<number> {
    try {
      const { KUBERNETES_SERVICE_HOST: host, KUBERNETES_SERVICE_PORT: port } = process.env;
      if (!host) throw new Error('KUBERNETES_SERVICE_HOST is not set, so this is no pod');
      const [token, ca, namespace] = await Promise.all(
        ['token', 'ca.crt', 'namespace'].map(async (file) =>
          (await readFile(join(this.account, file), 'utf8')).trim(),
        ),
      );
      const path = `/api/v1/namespaces/${namespace}/configmaps/${encodeURIComponent(this.name)}${query}`;
      const headers = { authorization: `Bearer ${token}`, 'content-type': 'application/apply-patch+yaml' };
      const options = { host, port, ca, method, path, headers, signal: AbortSignal.timeout(TIMEOUT_MS) };
      const response = await new Promise<IncomingMessage>((resolve, reject) => {
        request(options, resolve).on('error', reject).end(body);
      });
      const [status, content] = [response.statusCode!, await text(response)];
      if (!expected.includes(status)) throw new Error(`Kubernetes returned ${status}: ${content.trim()}`);
      return status;
    } catch (cause) {
      const message = `can't ${method === 'GET' ? 'read' : 'write'} the ConfigMap ${this.name}: ${(cause as Error).message}`;
      throw new CommandError(Exit.unavailable, message, { cause });
    }
  }
}
