# A job that acquires a lock, renews it five times at intervals of 200 ms, and releases it.
about: take a lock, renew it five times, release it
rate: 20000
clients: 20000
names: 20000
ttlMs: 5000
cycle:
  - acquire
  - hold: 200
  - renew
  - hold: 200
  - renew
  - hold: 200
  - renew
  - hold: 200
  - renew
  - hold: 200
  - renew
  - release
