# Semaphores with eight permits each.
about: wait for permits of semaphores with a limit of eight
rate: 8000
names: 64
clients: 4096
popularity: uniform
mode: semaphore
limit: 8
waitMs: 10000
expect: [wait_timeout]
cycle:
  - acquire
  - hold: 10
  - release
