# The requests that the TypeScript client sends for the README's example. Every lock is free.
about: acquire and release as the TypeScript client does, with waitMs and events
ttlMs: 10000
waitMs: 5000
events: true
tokens: text
cycle:
  - acquire
  - hold: 0
  - release
