/** A Kubernetes cluster whose only node is the guest. The control plane runs on the host, which is faster. */
import { closeSync, cpSync, openSync, readFileSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { Child } from '../../../../src/cli/dev/servers/children.ts';
import { freePorts } from '../../../../src/cli/dev/servers/ports.ts';
import { until } from '../../../../harness/patience.ts';
import { type ApiServer, startApiServer } from '../api-server.ts';
import { forward, type Guest, SLOWLY } from './guest.ts';
import { addImages, LOAD_IMAGES } from './images.ts';
import { providePinned, SCRIPTS } from './system.ts';

const PAUSE_IMAGE = 'registry.k8s.io/pause:3.10';
/** QEMU connects this address of the guest's network to the API server. */
const API_ADDRESS = '10.0.2.100:6443';
/** For three members of etcd, and the backups. */
const VOLUMES = ['a', 'b', 'c', 'd'];

export class Cluster {
  private readonly guest: Guest;
  private readonly controllers: Child[] = [];
  private apiServer: ApiServer | undefined;

  constructor(guest: Guest) {
    this.guest = guest;
  }

  /** Afterwards, `kubectl` in `guest.onHost` uses this cluster. */
  async start(images: readonly string[]): Promise<void> {
    const { guest } = this;
    const kubelet = await providePinned('kubelet');
    const servers = dirname(kubelet);
    await guest.addPrograms(kubelet, join(servers, 'kube-proxy'), await providePinned('coredns'));
    await guest.addPrograms(join(SCRIPTS, 'node.sh'));
    await addImages(guest, [PAUSE_IMAGE, ...images]);
    const kubeconfig = await this.startControlPlane(servers);
    const [port] = await freePorts(1);
    await guest.create(forward(port, port), this.shareApiServer(kubeconfig));
    await guest.run(`programs/usr/local/bin/node.sh ${port} ${PAUSE_IMAGE}
      mkdir /srv/{${VOLUMES.join(',')}}\n${LOAD_IMAGES.containerd}`);
    const objects = { apiVersion: 'v1', kind: 'List', items: [apiEndpoint(), ...VOLUMES.map(volumeOf)] };
    await guest.onHost(`kubectl create --filename - <<< '${JSON.stringify(objects)}'`);
    await until(() => guest.onHost('kubectl wait --for condition=Ready node/localhost'), SLOWLY);
  }

  async stop(): Promise<void> {
    for (const controller of this.controllers) await controller.stop(0);
    await this.apiServer?.stop();
  }

  /** Returns the path of the kubeconfig. */
  private async startControlPlane(servers: string): Promise<string> {
    const { folder, opt, hostEnvironment } = this.guest;
    const kubectl = await providePinned('kubectl');
    await this.guest.onHost(`openssl req -x509 -newkey ed25519 -noenc -subj /CN=api-server/O=system:masters \\
      -keyout kubelet-client.key -out opt/test/kubelet-client.crt`);
    this.apiServer = await startApiServer(join(servers, 'kube-apiserver'), kubectl, folder, {
      'kubelet-client-certificate': join(opt, 'test/kubelet-client.crt'),
      'kubelet-client-key': join(folder, 'kubelet-client.key'),
      'kubelet-preferred-address-types': 'Hostname',
      // The chart's Job needs the token of its service account.
      'disable-admission-plugins': '',
    });
    const { kubeconfig, certificate } = this.apiServer;
    hostEnvironment['PATH'] = `${dirname(kubectl)}:${hostEnvironment['PATH']}`;
    Object.assign(hostEnvironment, { KUBECONFIG: kubeconfig, KUBECACHEDIR: folder });
    const flags = {
      'kube-scheduler': [],
      // An emulated node reports by its own, slower clock.
      'kube-controller-manager': [
        '--node-monitor-grace-period=1h',
        `--root-ca-file=${certificate}`,
        `--flex-volume-plugin-dir=${folder}/plugins`,
      ],
    };
    for (const [name, own] of Object.entries(flags)) {
      const args = [`--kubeconfig=${kubeconfig}`, '--leader-elect=false', '--secure-port=0', ...own];
      const log = openSync(join(folder, `${name}.log`), 'w');
      this.controllers.push(new Child({ command: join(servers, name), args, stdio: ['ignore', log, log] }));
      closeSync(log);
    }
    return kubeconfig;
  }

  /** Gives the guest a kubeconfig, and returns the QEMU option that it needs. */
  private shareApiServer(kubeconfig: string): string {
    const config = JSON.parse(readFileSync(kubeconfig, 'utf8'));
    const [{ cluster }] = config.clusters;
    const { host, hostname } = new URL(cluster.server);
    cpSync(cluster['certificate-authority'], join(this.guest.opt, 'test/api-server.crt'));
    Object.assign(cluster, {
      server: `https://${API_ADDRESS}`,
      'tls-server-name': hostname,
      'certificate-authority': '/opt/test/api-server.crt',
    });
    writeFileSync(join(this.guest.opt, 'test/kubeconfig'), JSON.stringify(config));
    return `guestfwd=tcp:${API_ADDRESS}-cmd:socat STDIO TCP:${host}`;
  }
}

/** Leads pods to the API server, which knows only its address on the host. */
function apiEndpoint(): object {
  const [address, port] = API_ADDRESS.split(':');
  return {
    apiVersion: 'discovery.k8s.io/v1',
    kind: 'EndpointSlice',
    metadata: { name: 'host', labels: { 'kubernetes.io/service-name': 'kubernetes' } },
    addressType: 'IPv4',
    endpoints: [{ addresses: [address] }],
    ports: [{ name: 'https', port: Number(port) }],
  };
}

/** Unlike a `hostPath` volume, a `local` one is given to the pod's group. */
function volumeOf(name: string): object {
  const onNode = { key: 'kubernetes.io/hostname', operator: 'In', values: ['localhost'] };
  return {
    apiVersion: 'v1',
    kind: 'PersistentVolume',
    metadata: { name },
    spec: {
      local: { path: `/srv/${name}` },
      accessModes: ['ReadWriteOnce'],
      capacity: { storage: '20Gi' },
      nodeAffinity: { required: { nodeSelectorTerms: [{ matchExpressions: [onNode] }] } },
    },
  };
}
