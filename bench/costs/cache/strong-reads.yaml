# The counterpart of reads.yaml that always asks the lock's owner.
about: strong reads
cycle: [get]
