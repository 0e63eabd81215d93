/** A real kube-apiserver on its own etcd. It comes without nodes and controllers, so nothing runs on it. */
import { execFile } from 'node:child_process';
import { generateKeyPairSync, randomUUID } from 'node:crypto';
import { closeSync, openSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { promisify } from 'node:util';
import { Child } from '../../../src/cli/dev/servers/children.ts';
import { freePorts } from '../../../src/cli/dev/servers/ports.ts';
import { startTestEtcd } from '../../../harness/servers/etcd.ts';

export interface ApiServer {
  /** The path of a kubeconfig that knows only this server. */
  readonly kubeconfig: string;
  readonly port: number;
  readonly certificate: string;
  stop(): Promise<void>;
}

const POLL_MS = 250;

/** @param folder receives the server's keys, log and kubeconfig */
export async function startApiServer(
  program: string,
  kubectl: string,
  folder: string,
  moreFlags: Readonly<Record<string, string>> = {},
): Promise<ApiServer> {
  const etcd = await startTestEtcd();
  const [port] = await freePorts(1);
  const [key, tokens, log, kubeconfig] = ['key.pem', 'tokens.csv', 'log', 'kubeconfig'].map((name) =>
    join(folder, name),
  );
  const certificate = join(folder, 'apiserver.crt');
  const token = randomUUID();
  const { privateKey } = generateKeyPairSync('ec', { namedCurve: 'P-256' });
  writeFileSync(key, privateKey.export({ type: 'sec1', format: 'pem' }));
  writeFileSync(tokens, `${token},test,test,system:masters\n`);
  writeFileSync(kubeconfig, kubeconfigOf(port, certificate, token), { mode: 0o600 });
  const flags = {
    'etcd-servers': etcd.endpoints.join(','),
    'bind-address': '127.0.0.1',
    'advertise-address': '127.0.0.1',
    'secure-port': port,
    // The reconciler rejects a loopback address.
    'endpoint-reconciler-type': 'none',
    'cert-dir': folder,
    'token-auth-file': tokens,
    'authorization-mode': 'RBAC',
    'service-account-issuer': 'https://kubernetes.example',
    'service-account-key-file': key,
    'service-account-signing-key-file': key,
    'service-cluster-ip-range': '10.96.0.0/16',
    // No controller creates the default service accounts.
    'disable-admission-plugins': 'ServiceAccount',
    ...moreFlags,
  };
  const args = Object.entries(flags).map(([name, value]) => `--${name}=${value}`);
  const output = openSync(log, 'w');
  const child = new Child({ command: program, args, stdio: ['ignore', output, output] });
  closeSync(output);
  const stop = async (): Promise<void> => {
    await child.stop(0);
    await etcd.stop();
  };
  const readyz = ['--kubeconfig', kubeconfig, '--cache-dir', folder, 'get', '--raw', '/readyz'];
  while (!(await promisify(execFile)(kubectl, readyz).catch(() => undefined))) {
    if (!child.isRunning) {
      await stop();
      throw new Error(`kube-apiserver ended while starting: ${readFileSync(log, 'utf8').slice(-2_000)}`);
    }
    await sleep(POLL_MS);
  }
  return { kubeconfig, port, certificate, stop };
}

function kubeconfigOf(port: number, certificate: string, token: string): string {
  const cluster = { server: `https://127.0.0.1:${port}`, 'certificate-authority': certificate };
  return JSON.stringify({
    apiVersion: 'v1',
    kind: 'Config',
    clusters: [{ name: 'test', cluster }],
    users: [{ name: 'test', user: { token } }],
    contexts: [{ name: 'test', context: { cluster: 'test', user: 'test' } }],
    'current-context': 'test',
  });
}
