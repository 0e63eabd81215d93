# Four reads per lock op, on the same names. Frames of reads are interleaved with frames of lock ops, so the
# server always has both in progress.
about: 80 % strong reads, 20 % acquires and releases of the same locks
mix:
  - weight: 80
    cycle: [get]
  - weight: 20
    cycle: [acquire, release]
