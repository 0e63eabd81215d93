/** The commands for clients, at one server. Its last tests kill it. */
await import('./commands.ts');
await import('./recipes.ts');
await import('./run.ts');
