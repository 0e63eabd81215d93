/** Checks that the port and the data folder are either free, or in use by a server with these settings. */
import { once } from 'node:events';
import * as http from 'node:http';
import * as https from 'node:https';
import { createServer } from 'node:net';
import { json } from 'node:stream/consumers';
import * as z from 'zod';
import { listenError } from '../../api/transports/listeners/listener.ts';
import { newProcessIdentity } from '../../cluster/peers/own-identity.ts';
import type { Settings } from '../../platform/config/settings.ts';
import { Check, type Finding } from '../../platform/finding.ts';
import { LIMITS } from '../../platform/limits.ts';
import { checkUnlocked, FolderInUse } from '../../storage/embedded/folder-lock.ts';

const readiness = z.object({
  ready: z.boolean(),
  upgrading: z.boolean().default(false),
  shards: z.array(z.object({ name: z.string(), reason: z.string().optional() })),
  filling: z.array(z.object({ resource: z.string(), shard: z.string(), isFull: z.boolean() })).default([]),
});

/** Only the running server can read its embedded shards. upgrade.ts checks all other cases. */
const NOT_FINAL = new Check('cluster.upgrade').warn(
  'the upgrade is not final: a process runs with --allow-rollback, or an older release',
  'to finish it, run this version everywhere, without --allow-rollback',
);

export async function checkRunning(
  settings: Settings,
  hasLocalShards: boolean,
): Promise<{ findings: Finding[]; isFolderFree: boolean }> {
  const { host, port, data } = settings;
  const check = new Check('machine.port', String(port));
  const folderError = hasLocalShards ? tryFolder(data) : undefined;
  let portError = await tryPort(settings);
  if (portError?.code === 'EADDRINUSE') {
    const state = await readinessOf(settings).catch(() => undefined);
    if (state !== undefined && (!hasLocalShards || folderError instanceof FolderInUse))
      return {
        findings: [
          describeServer(check, state),
          ...describeSpace(state),
          ...(hasLocalShards && state.upgrading ? [NOT_FINAL] : []),
        ],
        isFolderFree: !hasLocalShards,
      };
    // Another doctor may have been trying it.
    portError = await tryPort(settings);
  }
  const findings = [
    portError === undefined
      ? check.ok('free')
      : check.failed(listenError(host, port, portError), 'correct --host or --port'),
  ];
  const fix = 'use another folder or user; to check a running server, pass its --port and TLS settings';
  if (folderError !== undefined)
    findings.push(new Check('machine.folder-lock', data).failed(folderError, fix));
  return { findings, isFolderFree: folderError === undefined };
}

function describeServer(check: Check, { ready, shards }: z.infer<typeof readiness>): Finding {
  const down = shards.flatMap(({ name, reason }) => (reason === undefined ? [] : `shard ${name}: ${reason}`));
  if (ready && down.length === 0) return check.ok('Holdfast is running on it, and is ready');
  return check.fail(
    `Holdfast is running on it, but reports ${down.join(', ') || 'that it is not ready'}`,
    'look for the cause in its log',
  );
}

function describeSpace({ filling }: z.infer<typeof readiness>): Finding[] {
  const fix = 'follow docs/operating/full.md, "Something is filling up"';
  return filling.map(({ resource, shard, isFull }) => {
    const check = new Check(`space.${resource}`, shard);
    const name = `the running server's ${resource.replace('_', ' ')}`;
    return isFull
      ? check.fail(`${name} is nearly full, so requests that add state are rejected`, fix)
      : check.warn(`${name} is filling up`, fix);
  });
}

function tryFolder(folder: string): unknown {
  try {
    return checkUnlocked(folder);
  } catch (error) {
    return error;
  }
}

function tryPort({ host, port }: Settings): Promise<NodeJS.ErrnoException | undefined> {
  return new Promise((resolve) => {
    const probe = createServer((socket) => socket.destroy()).once('error', resolve);
    probe.listen(port, host, () => probe.close(() => resolve(undefined)));
  });
}

async function readinessOf(settings: Settings): Promise<z.infer<typeof readiness>> {
  const { address, tls } = newProcessIdentity(
    { ...settings, role: 'owner', advertise: undefined },
    settings.port,
  );
  // The certificate names the service and not this address. The request carries no secret.
  const options = { rejectUnauthorized: false, signal: AbortSignal.timeout(LIMITS.adminCallMs) };
  const request = (tls ? https : http).get(`${tls ? 'https' : 'http'}://${address}/readyz`, options);
  // An error after the headers also fails the reading of the body.
  const [response] = await once(
    request.on('error', () => {}),
    'response',
  );
  return readiness.parse(await json(response as http.IncomingMessage));
}
