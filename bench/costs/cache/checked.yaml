# As many cached reads as the driver can send, and enough lock ops that every lock changes each second.
about: cached reads, and 5 % acquires and releases of the same locks
names: 4096
mix:
  - weight: 95
    cycle: [cached]
  - weight: 5
    cycle: [acquire, release]
