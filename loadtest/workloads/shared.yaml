# Readers and writers of the same locks: nine shared claims per exclusive claim. All acquires wait.
about: 90 % shared claims, 10 % exclusive ones, of the same locks
rate: 8000
names: 64
clients: 4096
popularity: uniform
waitMs: 10000
expect: [wait_timeout]
mix:
  - weight: 90
    cycle:
      - acquire: { mode: shared }
      - hold: 5
      - release
  - weight: 10
    cycle:
      - acquire
      - hold: 5
      - release
