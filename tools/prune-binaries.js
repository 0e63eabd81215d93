/**
 * The uWebSockets.js package for Node 20 also has 60 MiB of binaries for Node 16 and 18, on which Holdfast does
 * not run. This deletes them after an install.
 */
import { existsSync, readdirSync, rmSync } from 'node:fs';

const folder = new URL('../node_modules/uwebsockets-node20/binaries/', import.meta.url);
for (const name of existsSync(folder) ? readdirSync(folder) : [])
  if (/_(93|108)\.node$/.test(name)) rmSync(new URL(name, folder), { force: true });
