/** The guest's Debian system and its other programs. All of them are built once, on the host. */
import { createHash } from 'node:crypto';
import { existsSync, readdirSync, readFileSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { aptInstall } from '../../../../harness/servers/programs/apt.ts';
import { cacheFolder, mustRun, works } from '../../../../src/cli/dev/programs/provide.ts';
import { provide } from '../../../../src/cli/dev/programs/provisioner.ts';
import { cached } from '../../../../src/cli/dev/programs/sources.ts';
import { PROGRAMS } from '../../../../src/cli/dev/programs/table.ts';
import { condaForge } from '../../../../harness/servers/programs/sources.ts';
import { BUILT_ETCDCTL } from '../../../../harness/servers/programs/table.ts';
import { npmFolder, provideDebianOfImage, provideNodeOfImage } from '../image/buildah.ts';

export const SCRIPTS = join(import.meta.dirname, 'scripts');

const [, BUILT_ETCD] = PROGRAMS.etcd.sources;

/** Copies on the host are not used, because the versions must fit each other and the flags in deploy/. */
const SOURCES = {
  etcd: BUILT_ETCD,
  etcdctl: BUILT_ETCDCTL,
  coredns: condaForge('coredns'),
  kubectl: condaForge('kubernetes-client', 'kubectl'),
  // The package has all other servers of Kubernetes too.
  kubelet: condaForge('kubernetes-server', 'kubelet'),
};

export async function providePinned(name: keyof typeof SOURCES): Promise<string> {
  return (await provide({ title: name, sources: [SOURCES[name]] })).path;
}

/** Returns a folder in the cache that `fill` has made from these inputs. It replaces that of other inputs. */
export async function cachedFor(
  name: string,
  inputs: readonly string[],
  fill: (folder: string) => Promise<void>,
): Promise<string> {
  const hash = createHash('sha256').update(JSON.stringify(inputs)).digest('hex').slice(0, 12);
  const parent = cacheFolder(name);
  if (existsSync(parent) && !readdirSync(parent).includes(hash)) rmSync(parent, { recursive: true });
  const source = cached(join(name, hash), 'building it', (work) => fill(work).then(() => work));
  return (await provide({ title: name, sources: [source] })).path;
}

/** Returns a folder with `kernel`, `initrd`, `disk`, and the disk's files in `tree`. */
export async function provideSystem(): Promise<string> {
  if (process.platform !== 'linux' || process.arch !== 'x64' || process.getuid!() !== 0)
    throw new Error('the deployment tests need Linux on x86-64, and root');
  if (!(await works('bash', ['-c', 'type qemu-system-x86_64 qemu-img mke2fs ssh socat buildah'])))
    await aptInstall('qemu-system-x86', 'qemu-utils', 'e2fsprogs', 'openssh-client', 'socat', 'buildah');
  const script = join(SCRIPTS, 'build-system.sh');
  const debian = await provideDebianOfImage();
  const node = [await provideNodeOfImage(), await npmFolder()];
  return cachedFor('guest-system', [debian, ...node, readFileSync(script, 'utf8')], async (folder) => {
    await mustRun('cp', ['--archive', debian, 'tree'], folder);
    await mustRun('unshare', ['--mount', 'bash', script, ...node], folder);
  });
}
