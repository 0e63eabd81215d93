# Strong reads: the owner responds only after the shard has confirmed that it still owns the slot.
about: strong reads of held locks
ttlMs: 3600000
before: [acquire]
cycle: [get]
after: [release]
