#!/bin/sh
':' //; if [ "$1" = run ] && [ -r /proc/$$/environ ]; then
':' //;   holdfast_part=0
':' //;   for holdfast_text in $(PATH=$PATH:/usr/bin:/bin base64 -w 65536 2>/dev/null </proc/$$/environ && echo end); do
':' //;     export "HOLDFAST_CALLER_ENV_$holdfast_part=$holdfast_text"
':' //;     holdfast_part=$((holdfast_part + 1))
':' //;   done
':' //;   export HOLDFAST_CALLER_SIGNALS="$(grep SigIgn /proc/self/status 2>/dev/null)"
':' //;   export HOLDFAST_CALLER_FILES="$(ulimit -S -n)"
':' //; fi
':' //; if [ "$1" = run ] && [ -n "$NODE_OPTIONS" ]; then export HOLDFAST_CALLER_NODE_OPTIONS="$NODE_OPTIONS"; fi
':' //; case "$1 $2" in 'serve '* | 'doctor '* | 'up '* | 'audit sink' | 'load '* | 'slo '*) ;; *) [ -z "$NODE_OPTIONS" ] || unset NODE_OPTIONS ;; esac
':' //; exec node -- "$0" "$@"
// Written by tools/bundle.js, which says why this file is committed.
if (Number.parseInt(process.versions.node) < 26 && !process.versions.bun) {
  console.error(`holdfast: this needs Node 26 or newer, and ${process.execPath} is ${process.versions.node}`);
  process.exit(69);
}
if (!process.getBuiltinModule('node:fs').existsSync(new URL('../bundle/cli-main.js', import.meta.url))) {
  console.error('holdfast: this copy is not built. In a checkout, run npm ci. A package manager cannot build Holdfast from a Git URL without install scripts and development dependencies: install the tarball holdfast-VERSION.tgz instead, which npm run pack:server writes in a checkout');
  process.exit(69);
}
(await import('../platform/compile-cache.js')).useCompileCache();
await import('../bundle/cli-main.js');
