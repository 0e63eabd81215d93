/** Runs the tests of the client and its wrappers against one healthy server, and most against the fake too. */
await import('./calls.ts');
await import('./lock.ts');
await import('./rules.ts');
await import('./handover.ts');
await import('./reentrancy.ts');
await import('./proxies.ts');
await import('./processes.ts');
await import('./readme.ts');
await import('../redlock/redlock.ts');
