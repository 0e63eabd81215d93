/** Renews the certificates in the folders that released versions of `holdfast cluster create` wrote. */
import { X509Certificate } from 'node:crypto';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, it } from 'vitest';
import { holdfast } from '../../cli/command.ts';
import { useFolder } from '../../folder.ts';
import { releasesWith } from './stored/archives.ts';
import {
  BALANCER,
  CLUSTER_FOLDER,
  GROWN_CLUSTER_FOLDER,
  GROWN_MACHINES,
  MACHINES,
  unpackClusterFolder,
} from './stored/cluster-folder.ts';

const STORED = [
  { file: CLUSTER_FOLDER, machines: MACHINES, names: [] },
  { file: GROWN_CLUSTER_FOLDER, machines: GROWN_MACHINES, names: [BALANCER] },
].flatMap((kind) => releasesWith(kind.file).map((release) => ({ ...kind, release })));

describe.each(STORED)('$file of $release', ({ release, file, machines, names }) => {
  const folder = useFolder();

  it('gets new certificates that its clients trust, and keeps their key', async () => {
    const { path } = await unpackClusterFolder(release, folder, file);
    const read = (...parts: string[]): string => readFileSync(join(path, ...parts), 'utf8');
    const keyOf = (): string => /^HOLDFAST_API_KEY=.+$/m.exec(read('admin.env'))![0];
    const certificates = () =>
      Object.keys(machines).map((name) => new X509Certificate(read(name, 'server.pem')));
    const [authority, key, before] = [new X509Certificate(read('ca.crt')), keyOf(), certificates()];

    expect(await holdfast(['cluster', 'renew', path], folder)).toMatchObject({ code: 0, stderr: '' });
    for (const [i, certificate] of certificates().entries()) {
      expect(certificate.serialNumber).not.toBe(before[i].serialNumber);
      expect(certificate.verify(authority.publicKey)).toBe(true);
      expect(certificate.checkIP(Object.values(machines)[i])).toBeDefined();
      for (const name of names) expect(certificate.checkHost(name)).toBe(name);
    }
    expect(keyOf()).toBe(key);
  });
});
