/** The client and what is built on it, at one server that works. */
await import('./calls.ts');
await import('./lock.ts');
await import('./proxies.ts');
await import('./processes.ts');
await import('./readme.ts');
await import('../redlock/redlock.ts');
