/** Tests a link to a process: connects, completes the handshake, and disconnects. */
import { randomFillSync, randomUUID } from 'node:crypto';
import { isLoopbackAddress } from '../../platform/config/urls/address.ts';
import { LIMITS } from '../../platform/limits.ts';
import type { Log } from '../../platform/log.ts';
import type { ProcessIdentity } from '../../worker/channel/messages.ts';
import { Opener, type PeerIdentity } from './handshake.ts';
import { openWebSocket } from './wire.ts';

export type Credentials = Omit<PeerIdentity, 'process'>;
export type Target = Pick<ProcessIdentity, 'id' | 'address' | 'tls'>;

export const ADVERTISE_FIX = 'set --advertise to an address at which the other processes reach only this one';

/** Resolves with the reason why the link fails, or undefined if it works. */
export async function probeLink(
  credentials: Credentials,
  { id, address, tls }: Target,
): Promise<string | undefined> {
  if (credentials.key === undefined && !isLoopbackAddress(address))
    return 'without a cluster key this process connects only to loopback addresses';
  // With the id of a real process, the probe would replace that process's link.
  const opener = new Opener({ ...credentials, process: randomUUID() }, id, randomFillSync);
  return new Promise((resolve) => {
    const end = (reason: string | undefined): void => {
      clearTimeout(timer);
      wire.close();
      resolve(reason);
    };
    const opened = (): void => wire.send(opener.hello(wire.certificate));
    const message = (bytes: Uint8Array): void => {
      const step = opener.message(bytes);
      if (step.kind === 'send') wire.send(step.send);
      else end(step.kind === 'rejected' ? step.reason : undefined);
    };
    const wire = openWebSocket(address, { opened, message, closed: end }, tls);
    const timer = setTimeout(end, LIMITS.adminCallMs, 'the handshake timed out');
  });
}

export function notAdvertised(address: string, reason: string): string {
  return `from this machine, the advertised address ${address} does not lead to this process: ${reason}`;
}

/** Only warns, because some networks don't let a machine reach its own public address. */
export async function checkAdvertised(
  credentials: Credentials,
  own: Target,
  log: Log<'warn'>,
): Promise<void> {
  const reason = await probeLink(credentials, own).catch(String);
  if (reason !== undefined) log.warn({}, `${notAdvertised(own.address, reason)}. Fix: ${ADVERTISE_FIX}`);
}
