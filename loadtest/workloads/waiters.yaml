# Many clients wait for a few locks, and each release hands the lock to the next waiter. The main result is
# the hand-off time, from a release to the next grant.
about: wait for contended locks, hold them for 5 ms, pass them on
rate: 3000
names: 32
clients: 4096
popularity: uniform
waitMs: 10000
expect: [wait_timeout]
cycle:
  - acquire
  - hold: 5
  - release
