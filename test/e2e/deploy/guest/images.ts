/**
 * Brings images into the guest. An emulated engine imports about 2 MB/s, so it gets each image's configuration
 * with placeholder layers, and the real files are then mounted over those layers.
 */
import { createHash } from 'node:crypto';
import { mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { mustRun, printToStderr } from '../../../../src/cli/dev/programs/provide.ts';
import { provideProgram } from '../../../../src/cli/dev/programs/table.ts';
import { ROOT } from '../../../../harness/servers/holdfast.ts';
import { provideTool } from '../../../../harness/servers/programs/table.ts';
import { buildah, buildContainer, provideBaseImages } from '../image/buildah.ts';
import type { Guest } from './guest.ts';
import { cachedFor, providePinned, SCRIPTS } from './system.ts';

interface Image {
  /** The `config` field of Docker's image format. */
  readonly config: { readonly Env?: readonly string[] };
  /** Folders of the guest, from the bottom up. */
  readonly layers: readonly string[];
}

/** By an image's short name: adds what the guest's system lacks, and returns the configuration. */
const STAND_INS: Readonly<Record<string, (guest: Guest) => Promise<object>>> = {
  pause: async () => ({ Entrypoint: ['sleep', 'infinity'], User: '65535:65535' }),
  haproxy: async () => ({}),
  redis: async () => ({}),
  async etcd(guest) {
    const { path: etcdutl } = await provideTool('etcdutl');
    await guest.addPrograms(await providePinned('etcd'), etcdutl);
    return {};
  },
  async kafka(guest) {
    await guest.addPrograms(join(SCRIPTS, 'kafka.sh'));
    await guest.onHost(`cp -r '${(await provideProgram('kafka')).path}' opt/test/programs/usr/local/kafka`);
    return { Entrypoint: ['kafka.sh'] };
  },
  async postgres(guest) {
    await guest.addPrograms(join(SCRIPTS, 'postgres.sh'));
    return { Entrypoint: ['postgres.sh'] };
  },
  async versitygw(guest) {
    await guest.addPrograms((await provideProgram('s3')).path);
    return { Entrypoint: ['versitygw'] };
  },
};

const mountOver = (layers: string): string =>
  `for file in ${layers}/placeholder; do mount --bind "$(< $file)" "\${file%/*}"; done`;

/** Scripts for the guest, after `addImages`. */
export const LOAD_IMAGES = {
  docker: `docker load --input images.tar\n${mountOver('/var/lib/docker/overlay2/*/diff')}`,
  containerd: `ctr --namespace k8s.io images import images.tar
    ${mountOver('/var/lib/containerd/*.overlayfs/snapshots/*/fs')}`,
};

/** Builds Holdfast's image, and pulls the others or makes stand-ins. Call it before `create`. */
export async function addImages(guest: Guest, names: readonly string[]): Promise<void> {
  const archive = join(guest.folder, 'archive');
  mkdirSync(archive);
  const manifest = [];
  for (const name of new Set(names)) {
    const { config, layers } = await imageOf(guest, name);
    const hashes = [];
    for (const layer of layers) hashes.push(await addPlaceholder(guest, layer));
    const description = {
      os: 'linux',
      architecture: 'amd64',
      config: { ...config, Env: [...(config.Env ?? []), 'AWS_EC2_METADATA_DISABLED=true'] },
      rootfs: { type: 'layers', diff_ids: hashes.map((hash) => `sha256:${hash}`) },
    };
    const file = `${shortNameOf(name)}.json`;
    writeFileSync(join(archive, file), JSON.stringify(description));
    manifest.push({ Config: file, Layers: hashes, RepoTags: [name.includes(':') ? name : `${name}:latest`] });
  }
  writeFileSync(join(archive, 'manifest.json'), JSON.stringify(manifest));
  await guest.onHost('cd archive; tar cf ../opt/test/images.tar *');
}

const shortNameOf = (name: string): string => name.replaceAll(/.*\/|:.*/g, '');

/** Adds a layer whose only file names `folder`, and returns its hash. */
async function addPlaceholder(guest: Guest, folder: string): Promise<string> {
  await guest.onHost(`echo ${folder} > placeholder; tar cf layer --mtime @0 placeholder`);
  const layer = readFileSync(join(guest.folder, 'layer'));
  const hash = createHash('sha256').update(layer).digest('hex');
  writeFileSync(join(guest.folder, 'archive', hash), layer);
  return hash;
}

async function imageOf(guest: Guest, name: string): Promise<Image> {
  const short = shortNameOf(name);
  const unpacked = short === 'holdfast' ? await build() : await pull(name);
  if (unpacked === undefined) {
    const config = { Env: ['PATH=/usr/local/bin:/usr/sbin:/usr/bin'], ...(await STAND_INS[short](guest)) };
    return { config, layers: ['/media', '/opt/test/programs'] };
  }
  await guest.onHost(`cp --archive '${unpacked}/tree' opt/image-${short}`);
  const { config } = JSON.parse(readFileSync(join(unpacked, 'inspect.json'), 'utf8')).Docker;
  return { config, layers: [`/opt/image-${short}`] };
}

function build(): Promise<string> {
  // tools/build.js keeps the hash of all sources in the first file.
  const files = ['build/dist.sha256', 'package.json', 'Dockerfile', 'deploy/container/health.js'];
  const inputs = files.map((path) => readFileSync(join(ROOT, path), 'utf8'));
  return cachedFor('guest-image-holdfast', inputs, async (folder) => {
    await unpack(await buildContainer('localhost/holdfast', await provideBaseImages()), folder);
  });
}

async function pull(name: string): Promise<string | undefined> {
  try {
    if (process.env['HOLDFAST_IMAGE_STAND_INS']) throw new Error('HOLDFAST_IMAGE_STAND_INS is set');
    return await cachedFor(`guest-image-${shortNameOf(name)}`, [name], async (folder) => {
      await unpack(await buildah('from', /\..*\//.test(name) ? name : `docker.io/${name}`), folder);
    });
  } catch (error) {
    printToStderr(`!! ${name} is a STAND-IN: ${(error as Error).message}`);
    return undefined;
  }
}

async function unpack(container: string, folder: string): Promise<void> {
  writeFileSync(join(folder, 'inspect.json'), await buildah('inspect', container));
  await mustRun('cp', ['--archive', await buildah('mount', container), 'tree'], folder);
  await buildah('rm', container);
  await buildah('rmi', '--prune');
}
