/**
 * One suite for the clients of all languages, against real servers. Most scenarios wait for TTLs, so they run
 * concurrently, the longest first.
 */
import { FRONT_BEHIND_NGINX } from './stage.ts';

// These choose among the addresses of servers, which a balancer hides.
if (!FRONT_BEHIND_NGINX) await import('./scenarios/addresses.ts');
await import('./scenarios/restores.ts');
await import('./scenarios/upkeep.ts');
await import('./scenarios/servers.ts');
await import('./scenarios/proxies.ts');
await import('./scenarios/wrong-urls.ts');
await import('./scenarios/listing-and-forcing.ts');
await import('./scenarios/moves.ts');
await import('./scenarios/faults.ts');
await import('./scenarios/holding.ts');
await import('./scenarios/copies.ts');
await import('./scenarios/closing.ts');
await import('./scenarios/once.ts');
await import('./scenarios/sessions.ts');
await import('./scenarios/calls.ts');
await import('./scenarios/cancelled-waits.ts');
await import('./scenarios/owners.ts');
await import('./scenarios/together.ts');
// These send thousands of requests, so they run one file at a time, after the scenarios with short TTLs.
await import('./scenarios/early-releases.ts');
await import('./scenarios/large-sessions.ts');
await import('./scenarios/groups.ts');
await import('./scenarios/queues.ts');
await import('./scenarios/growth.ts');
