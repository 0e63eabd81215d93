# The counterpart of strong-reads.
about: cached reads, without holding the locks
cycle: [cached]
