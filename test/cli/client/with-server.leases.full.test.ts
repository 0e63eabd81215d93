/** Tests the client commands against one shared server. The last tests kill that server. */
await import('./commands.ts');
await import('./jobs.ts');
await import('./recipes.ts');
await import('./job-recipes.ts');
await import('./turn.ts');
await import('./run.ts');
