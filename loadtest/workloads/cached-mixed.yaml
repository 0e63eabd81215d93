# Cheap enough for the fast engine, so that many cached responses can be checked.
about: 80 % cached reads, 20 % acquires and releases of the same locks
names: 4096
mix:
  - weight: 80
    cycle: [cached]
  - weight: 20
    cycle: [acquire, release]
