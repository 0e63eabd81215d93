/** The external programs that only tests and benchmarks need, one row each. */
import { existsSync, readdirSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { z } from 'zod';
import {
  printsVersion,
  provide,
  type Binary,
  type Program,
  type Source,
} from '../../../src/cli/dev/programs/provisioner.ts';
import { aptInstall } from './apt.ts';
import { debian, goBuild, installed } from '../../../src/cli/dev/programs/sources.ts';
import { pinned } from './pinned.ts';
import { condaForge, goTool } from './sources.ts';
import { builtEtcd, ETCD_VERSION, PROGRAMS } from '../../../src/cli/dev/programs/table.ts';

/** For programs whose version does not matter, as long as `--version` succeeds. */
const runs = printsVersion(/(\d+\.\d+[\d.]*)|$/);
const CHROMIUM = ['chromium', 'chromium-browser', 'google-chrome'];
const RSYSLOGD = '/usr/sbin/rsyslogd';
const [installedAlertmanager, builtAlertmanager] = PROGRAMS.alertmanager.sources;

/** `go install` rejects the module, because its go.mod replaces other modules. */
const ETCDUTL_MAIN = `package main

import (
	"os"

	"github.com/spf13/cobra"
	"go.etcd.io/etcd/etcdutl/v3/etcdutl"
)

func main() {
	root := &cobra.Command{Use: "etcdutl"}
	root.AddCommand(etcdutl.NewSnapshotCommand())
	if root.Execute() != nil {
		os.Exit(1)
	}
}
`;

const ETCDCTL_MAIN = `package main

import "go.etcd.io/etcd/etcdctl/v3/ctlv3"

func main() { ctlv3.MustStart() }
`;
export const BUILT_ETCDCTL = goBuild('etcdctl', ETCD_VERSION, 'go.etcd.io/etcd/etcdctl/v3', ETCDCTL_MAIN);

const NEWER_ETCD_VERSION = pinned('go.mod', 'go.etcd.io/etcd/server/v3');
/** The version of etcd that the tests run on instead of the default one. */
export const TEST_ETCD = z.enum(['3.4', '3.6', '3.7']).optional().parse(process.env['HOLDFAST_TEST_ETCD']);

const builtEtcdutl = (version: string): Source =>
  goBuild('etcdutl', version, 'go.etcd.io/etcd/etcdutl/v3', ETCDUTL_MAIN);

const TOOLS = {
  actionlint: {
    title: 'actionlint',
    probe: runs,
    sources: [installed('actionlint'), condaForge('actionlint')],
  },
  alertmanager: {
    ...PROGRAMS.alertmanager,
    sources: [
      installedAlertmanager,
      // Installing Debian's package takes seconds, and a build takes a minute.
      ...(process.env['CI'] === 'true' ? [systemPackage('prometheus-alertmanager')] : []),
      builtAlertmanager,
    ],
  },
  bun: {
    title: 'Bun',
    variable: 'HOLDFAST_BUN',
    probe: printsVersion(/^(\d+\.\d+\.\d+)/),
    sources: [installed('bun'), condaForge('bun')],
  },
  chromium: {
    title: 'Chromium',
    variable: 'HOLDFAST_CHROMIUM',
    probe: runs,
    sources: [installed(...CHROMIUM), systemPackage('chromium')],
  },
  deno: {
    title: 'Deno',
    variable: 'HOLDFAST_DENO',
    probe: printsVersion(/^deno (\d+\.\d+\.\d+)/),
    sources: [installed('deno'), condaForge('deno')],
  },
  dig: { title: 'dig', sources: [debian('bind9-dnsutils', 'usr/bin/dig')] },
  'etcd-3.4': {
    title: "etcd 3.4, which is Debian 12's",
    probe: printsVersion(/etcd Version: (3\.4\.\d+)/),
    sources: [debian('etcd-server', 'usr/bin/etcd', { folder: 'etcd-package' })],
  },
  'etcd-3.6': { title: 'etcd 3.6', sources: [builtEtcd(ETCD_VERSION)] },
  'etcd-3.7': { title: 'etcd 3.7', sources: [builtEtcd(NEWER_ETCD_VERSION)] },
  etcdctl: { title: 'etcdctl', sources: [BUILT_ETCDCTL] },
  etcdutl: {
    title: 'etcdutl',
    sources:
      TEST_ETCD === '3.7'
        ? [builtEtcdutl(NEWER_ETCD_VERSION)]
        : [installed('etcdutl'), builtEtcdutl(ETCD_VERSION)],
  },
  gdnsd: { title: 'gdnsd', sources: [debian('gdnsd', 'usr/sbin/gdnsd')] },
  helm: {
    title: 'Helm',
    variable: 'HOLDFAST_HELM',
    probe: printsVersion(/^v(\d+\.\d+(?:\.\d+)?)/, ['version', '--short']),
    minVersion: '3.14',
    sources: [
      installed('helm'),
      condaForge('kubernetes-helm', 'helm'),
      goTool('helm', 'helm.sh/helm/v4', '/cmd/helm'),
    ],
  },
  ip: {
    title: 'ip of iproute2',
    probe: printsVersion(/iproute2-([\d.]+)/, ['-V']),
    sources: [installed('ip', '/usr/sbin/ip'), systemPackage('iproute2', 'ip')],
  },
  jq: { title: 'jq', probe: runs, sources: [installed('jq'), debian('jq', 'usr/bin/jq')] },
  k6: {
    title: 'k6',
    variable: 'HOLDFAST_K6',
    probe: printsVersion(/k6 v(\d+\.\d+\.\d+)/, ['version']),
    minVersion: '1.2',
    sources: [installed('k6'), condaForge('k6')],
  },
  'kube-apiserver': {
    title: 'kube-apiserver',
    variable: 'HOLDFAST_KUBE_APISERVER',
    probe: printsVersion(/Kubernetes v(\d+\.\d+\.\d+)/),
    sources: [installed('kube-apiserver'), condaForge('kubernetes-server', 'kube-apiserver')],
  },
  kubectl: {
    title: 'kubectl',
    variable: 'HOLDFAST_KUBECTL',
    probe: printsVersion(/Client Version: v(\d+\.\d+\.\d+)/, ['version', '--client']),
    minVersion: '1.30',
    sources: [installed('kubectl'), condaForge('kubernetes-client', 'kubectl')],
  },
  kustomize: {
    title: 'kustomize',
    sources: [condaForge('kustomize'), goTool('kustomize', 'sigs.k8s.io/kustomize/kustomize/v5')],
  },
  nft: {
    title: 'nft',
    probe: runs,
    sources: [installed('nft', '/usr/sbin/nft'), debian('nftables', 'usr/sbin/nft')],
  },
  nginx: {
    title: 'nginx',
    variable: 'HOLDFAST_NGINX',
    probe: printsVersion(/nginx\/([\d.]+)/, ['-v']),
    minVersion: '1.20',
    sources: [installed('nginx', '/usr/sbin/nginx'), debian('nginx', 'usr/sbin/nginx')],
  },
  patchelf: {
    title: 'patchelf',
    probe: runs,
    sources: [installed('patchelf'), debian('patchelf', 'usr/bin/patchelf')],
  },
  pgbouncer: {
    title: 'PgBouncer',
    probe: runs,
    sources: [installed('pgbouncer', '/usr/sbin/pgbouncer'), debian('pgbouncer', 'usr/sbin/pgbouncer')],
  },
  rsyslog: {
    title: 'rsyslog with its Elasticsearch module',
    probe: async (path) => (existsSync(path) && rsyslogModules(path) !== undefined ? '' : undefined),
    sources: [
      installed(RSYSLOGD),
      debian('rsyslog-elasticsearch', 'usr/sbin/rsyslogd', { folder: 'rsyslog' }),
    ],
  },
  supercronic: {
    title: 'Supercronic, a cron that needs no root',
    sources: [goTool('supercronic', 'github.com/aptible/supercronic')],
  },
  wrk: { title: 'wrk', sources: [installed('/usr/bin/wrk'), debian('wrk', 'usr/bin/wrk')] },
} satisfies Record<string, Program>;

export type ToolName = keyof typeof TOOLS;

/** Finds the program, or installs it. @throws Error: the message lists what was tried */
export function provideTool(name: ToolName): Promise<Binary> {
  return provide(TOOLS[name]);
}

/** A Debian package that works only when it is installed on the system. */
function systemPackage(name: string, program = name): Source {
  const run = async (): Promise<void> => {
    if (process.getuid?.() !== 0) throw new Error('only root can install packages');
    await aptInstall(name);
  };
  return { ...installed(program), installer: { action: `installing the package ${name}`, run } };
}

/** Returns the module folder of this rsyslogd, `/usr/lib/<architecture>/rsyslog`, if it has the Elasticsearch output. */
export function rsyslogModules(path: string): string | undefined {
  const lib = path === RSYSLOGD ? '/usr/lib' : join(dirname(path), 'root/usr/lib');
  const folders = readdirSync(lib).map((name) => join(lib, name, 'rsyslog'));
  return folders.find((folder) => existsSync(join(folder, 'omelasticsearch.so')));
}
