# The requests that the TypeScript client sends for the README's example. Every lock is free.
about: acquire and release as the TypeScript client does, with waitMs, events and an owner
ttlMs: 10000
waitMs: 5000
events: true
tokens: text
owner: orders@web-5d8f7c9b6-x2kqp:471
cycle:
  - acquire
  - hold: 0
  - release
