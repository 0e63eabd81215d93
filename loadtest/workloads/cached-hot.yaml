# The typical use of a cache: many reads of a few locks that change occasionally. A tenth of the reads are
# strong, for comparison.
about: 80 % reads, mostly cached, and 20 % lock ops on names of Zipf popularity
rate: 3000
names: 1000
clients: 1024
popularity: { zipf: 1 }
expect: [lock_held]
mix:
  - weight: 72
    cycle: [cached]
  - weight: 8
    cycle: [get]
  - weight: 20
    cycle:
      - acquire
      - hold: 20
      - release
