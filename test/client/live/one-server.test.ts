/** Runs the tests of the client and its wrappers against one healthy server. */
await import('./calls.ts');
await import('./lock.ts');
await import('./proxies.ts');
await import('./processes.ts');
await import('./readme.ts');
await import('../redlock/redlock.ts');
