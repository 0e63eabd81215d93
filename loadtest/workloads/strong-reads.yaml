# Unlike get, it acquires nothing, so it can run beside lock ops on the same names.
about: strong reads, without holding the locks
cycle: [get]
