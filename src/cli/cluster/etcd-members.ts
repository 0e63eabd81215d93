/** Asks each member of etcd what it knows. A member responds without a quorum, if it has had one since its start. */
import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import type { IncomingMessage } from 'node:http';
import { request } from 'node:https';
import { join } from 'node:path';
import { json } from 'node:stream/consumers';
import * as z from 'zod';
import { FILES } from './machine-files.ts';
import type { Identity } from './machine-folder.ts';
import { type Machine, urlOf } from './machines.ts';

/** A member that has had no quorum yet accepts connections, but doesn't respond. */
const MEMBER_LIST_MS = 3_000;

const memberList = z.object({
  header: z.object({ cluster_id: z.string() }),
  // A member publishes its client URLs when it first runs.
  members: z.array(z.object({ peerURLs: z.array(z.string()), clientURLs: z.array(z.string()).optional() })),
});

export type MemberView = z.infer<typeof memberList> & { readonly name: string };

/** Leaves out the members that don't respond. */
export async function askMembers(identity: Identity, members = identity.members): Promise<MemberView[]> {
  const views = await Promise.all(members.map((member) => ask(member, identity).catch(() => [])));
  return views.flat();
}

async function ask(member: Machine, { path }: Identity): Promise<MemberView> {
  const pem = readFileSync(join(path, FILES.etcd));
  const call = request(`${urlOf(member, 'etcd')}/v3/cluster/member/list`, {
    method: 'POST',
    agent: false,
    ca: readFileSync(join(path, FILES.etcdCa)),
    cert: pem,
    key: pem,
    signal: AbortSignal.timeout(MEMBER_LIST_MS),
  });
  const [response] = (await once(call.end('{}'), 'response')) as [IncomingMessage];
  return { ...memberList.parse(await json(response)), name: member.name };
}
