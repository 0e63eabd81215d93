/** Runs nginx with deploy/nginx/nginx.conf, or with a configuration that changes paths. */
import { mkdtemp, readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { freePorts } from '../../src/cli/dev/servers/ports.ts';
import { poll, startServer } from '../../src/cli/dev/servers/supervisor.ts';
import { ROOT } from './holdfast.ts';
import { provideTool } from './programs/table.ts';

export const NGINX_PREFIX = '/holdfast';
export const nginxMissing = (process.env['HOLDFAST_NGINX_MISSING'] ?? '') !== '';

interface NginxOptions {
  readonly folder: string;
  /** The ports of the processes. */
  readonly ports: readonly number[];
  /** '' leaves the file's checks as they are. By default, nginx accepts any process, also an embedded one. */
  readonly clusterId?: string;
  /** The path of a CA's certificate. With it, nginx uses TLS to the processes, as the file's comments say. */
  readonly ca?: string;
  /** Uses the common `proxy_pass` with a path, which decodes %2F and merges slashes. */
  readonly changesPaths?: boolean;
}

export interface Nginx {
  /** It ends with the prefix. */
  readonly url: string;
  readonly port: number;
  stop(): Promise<void>;
}

export async function startNginx(options: NginxOptions): Promise<Nginx> {
  const folder = await mkdtemp(join(options.folder, 'nginx-'));
  const [port] = await freePorts(1);
  const config = options.changesPaths ? commonConfig(port, options) : await suppliedConfig(port, options);
  const temporary = ['client_body', 'proxy', 'fastcgi', 'uwsgi', 'scgi'].map(
    (one) => `${one}_temp_path ${one};`,
  );
  await writeFile(join(folder, 'nginx.conf'), config.replace('http {', `http { ${temporary.join(' ')}`));
  // Workers would outlive a master that is killed.
  const globals = 'daemon off; master_process off; pid nginx.pid; error_log stderr;';
  const { path } = await provideTool('nginx');
  const server = await startServer({
    name: 'nginx',
    log: join(folder, 'nginx.log'),
    prepare: () => ({
      command: path,
      args: ['-p', folder, '-c', 'nginx.conf', '-e', 'stderr', '-g', globals],
    }),
    isReady: async () => (await poll(`http://127.0.0.1:${port}/`)).status === 404,
  });
  return { url: `http://127.0.0.1:${port}${NGINX_PREFIX}`, port, stop: () => server.kill() };
}

async function suppliedConfig(port: number, { ports, clusterId, ca }: NginxOptions): Promise<string> {
  const supplied = await readFile(join(ROOT, 'deploy/nginx/nginx.conf'), 'utf8');
  return (ca === undefined ? supplied : withTls(supplied, ca))
    .replace('listen 127.0.0.1:7420', `listen 127.0.0.1:${port}`)
    .replace('"" "";', `"" "${clusterId ?? ''}";`)
    .replace('"" etcd;', (line) => (clusterId === undefined ? '' : line))
    .replaceAll(/(?: +server 127\.0\.0\.1:\d+(.*\n))+/g, (_, rest: string) =>
      ports.map((one) => `server 127.0.0.1:${one}${rest}`).join(''),
    );
}

function withTls(config: string, ca: string): string {
  return config
    .replaceAll('proxy_pass http:', 'proxy_pass https:')
    .replaceAll('# proxy_ssl_', 'proxy_ssl_')
    .replace('/etc/nginx/holdfast-ca.crt', ca);
}

function commonConfig(port: number, { ports }: NginxOptions): string {
  return `events {}
    http {
      access_log off;
      server {
        listen 127.0.0.1:${port};
        location / { return 404; }
        location ${NGINX_PREFIX}/ {
          proxy_pass http://127.0.0.1:${ports[0]}/;
          proxy_http_version 1.1;
          proxy_set_header Upgrade $http_upgrade;
          proxy_set_header Connection $http_connection;
        }
      }
    }`;
}
