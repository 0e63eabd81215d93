/** Runs the tests of the client and its wrappers against one healthy server, and most against the fake too. */
await import('./suites/calls.ts');
await import('./suites/lock.ts');
await import('./suites/rules.ts');
await import('./suites/differential.ts');
await import('./suites/handover.ts');
await import('./suites/once.ts');
await import('./suites/reentrancy.ts');
await import('./suites/contexts.ts');
await import('./suites/proxies.ts');
await import('./suites/paths.ts');
await import('./suites/addresses.ts');
await import('./suites/dead-connections.ts');
await import('./suites/processes.ts');
await import('./suites/wraparound.ts');
await import('./suites/readme.ts');
await import('../redlock/redlock.ts');
