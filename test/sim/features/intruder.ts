/** A client that has learned the tokens and session ids of others. Its own principal must make them useless. */
import { SIDE_PREFIX } from '../checks/history.ts';
import type { Cluster } from '../cluster.ts';
import { NEIGHBOUR } from './callers.ts';
import type { Client } from '../actors/client.ts';
import type { Request } from '../actors/request.ts';

const EVERY_MS = 400;
/** Only recent requests are likely to be about something that still exists. */
const RECENT = 20;

export function intrude(cluster: Cluster, client: Client): void {
  const { random, history } = client;
  const attempt = (request: Request): void =>
    client.sendRequest(request, ({ status }) => {
      // Ending a session that the caller doesn't have succeeds, but has no effect (session-audit.ts).
      if (status < 300 && request.op !== 'end')
        cluster.violate('access', `an intruder got ${status} for ${JSON.stringify(request)}`);
    });
  client.after(random.delay(EVERY_MS), () => {
    if (client.stopped) return;
    const grant = history.ops
      .slice(-RECENT)
      .findLast(({ op, seen }) => op === 'acquire' && seen?.status === 201);
    if (grant !== undefined && grant.client !== NEIGHBOUR && !grant.name.startsWith(SIDE_PREFIX)) {
      const op = random.pick(['renew', 'release', 'downgrade'] as const);
      attempt(client.request({ op, name: grant.name, claim: history.claims.get(grant.token) }));
    }
    const open = history.sessionOps.slice(-RECENT).findLast(({ status }) => status === 200);
    if (open !== undefined)
      attempt(client.sessionRequest(random.pick(['keepalive', 'end']), open.session, 0));
    intrude(cluster, client);
  });
}
