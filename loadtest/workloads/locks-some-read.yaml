# Lock ops with occasional cached reads of the same locks, so that a cache has to track their changes.
about: acquires and releases, and one cached read for every nine of them
names: 32768
mix:
  - weight: 90
    cycle: [acquire, release]
  - weight: 10
    cycle: [cached]
