/** The record of a cluster, from which `holdfast cluster` derives all addresses and certificates. */
import { createPrivateKey, X509Certificate } from 'node:crypto';
import { statSync } from 'node:fs';
import { join } from 'node:path';
import * as z from 'zod';
import { readText } from '../../platform/config/text-file.ts';
import { replaceFile } from '../../storage/owned-files.ts';
import type { Credentials } from '../authority.ts';
import { CommandError, Exit } from '../exit.ts';
import { AUTHORITY, checkMachines, type Machine, parseMachine, parseName } from './machines.ts';

export interface Member extends Machine {
  /** Whether it joins the running cluster, instead of founding one. */
  readonly isReplacement: boolean;
  /** Rises with each replacement. Each generation may join etcd once. */
  readonly generation: number;
}

export interface Cluster {
  /** The machines with an etcd member: one, three or five. */
  readonly machines: readonly Member[];
  /** The machines that run only Holdfast. No name or host occurs twice in the two lists. */
  readonly added: readonly Machine[];
  /** Further hosts in every server certificate, such as that of a load balancer. */
  readonly names: readonly string[];
  readonly clusterKey: string;
  readonly authorities: { readonly server: Credentials; readonly etcd: Credentials };
}

const credentials = z
  .object({ cert: z.string(), key: z.string() })
  .refine(({ cert, key }) => new X509Certificate(cert).checkPrivateKey(createPrivateKey(key)));
const machine = z.object({ name: z.string(), host: z.string() });
/** A record of 0.14.0 lacks the fields that have a default. */
const recordSchema = z.object({
  machines: z.array(machine.extend({ isReplacement: z.boolean(), generation: z.int().min(0).default(0) })),
  added: z.array(machine).default([]),
  names: z.array(z.string()).default([]),
  clusterKey: z.string(),
  authorities: z.object({ server: credentials, etcd: credentials }),
});

const pathIn = (folder: string): string => join(folder, AUTHORITY, 'cluster.json');

export const allMachines = ({ machines, added }: Cluster): Machine[] => [...machines, ...added];

export function writeRecord(folder: string, cluster: Cluster): Promise<void> {
  return replaceFile(pathIn(folder), `${JSON.stringify(cluster, undefined, 2)}\n`);
}

/** @throws CommandError, ConfigError */
export function readRecord(folder: string): Cluster {
  const path = pathIn(folder);
  if (statSync(path, { throwIfNoEntry: false }) === undefined)
    throw new CommandError(
      Exit.noInput,
      `${path} is missing. Name the folder that holdfast cluster create wrote`,
    );
  const text = readText(path, "the cluster's record");
  const checked = <One extends Machine>(one: One): One => ({
    ...one,
    ...parseMachine(`${one.name}=${one.host}`),
  });
  try {
    const record = recordSchema.parse(JSON.parse(text));
    const [machines, added] = [record.machines.map(checked), record.added.map(checked)];
    checkMachines(machines, added);
    return { ...record, machines, added, names: record.names.map(parseName) };
  } catch (error) {
    // The cause may quote a key.
    throw new CommandError(Exit.dataError, `${path} is damaged. Restore it from a copy`, { cause: error });
  }
}
