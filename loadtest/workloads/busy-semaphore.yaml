# One lock with many holders, which ask for events. With --in-flight 500, every permit is waited for.
about: take turns on one semaphore with a limit of 100
rate: 4000
names: 1
clients: 1000
popularity: uniform
mode: semaphore
limit: 100
ttlMs: 10000
waitMs: 20000
events: true
tokens: text
cycle:
  - acquire
  - hold: 0
  - release
