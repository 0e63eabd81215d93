/** `holdfast dns`: prints DNS configuration that sends clients to the nearest region. */
import { mkdirSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { ConfigError } from '../../platform/config/error.ts';
import { readShardsFile } from '../../platform/config/shards.ts';
import { gdnsdConfig, gdnsdZone } from './gdnsd.ts';
import { readRegionsFile } from './regions-file.ts';
import { route53Batch } from './route53.ts';

export interface DnsOptions {
  readonly format: 'gdnsd' | 'route53';
  readonly shards: string;
  readonly regions: string;
  /** The folder for the files of gdnsd. */
  readonly out?: string;
}

/** @throws ConfigError */
export function runDns({ format, shards, regions: path, out }: DnsOptions): void {
  const regions = readRegionsFile(path, readShardsFile(shards));
  if (format === 'route53') {
    process.stdout.write(`${JSON.stringify(route53Batch(regions), undefined, 2)}\n`);
    return;
  }
  if (Object.keys(regions.servers).length < 2) {
    throw new ConfigError(
      `${path}: servers has fewer than two entries; allowed: {ns1: 192.0.2.53, ns2: 198.51.100.53}`,
    );
  }
  const files = { config: gdnsdConfig(regions), [`zones/${regions.name}`]: gdnsdZone(regions) };
  for (const [name, text] of Object.entries(files)) {
    if (out === undefined) {
      process.stdout.write(`# ---- ${name}\n${text}`);
      continue;
    }
    const target = join(out, name);
    mkdirSync(dirname(target), { recursive: true });
    writeFileSync(target, text);
  }
}
