# Reads that may be served from memory, in the protocol that most clients in other languages use.
about: cached reads of held locks
protocol: json
rate: 20000
names: 8192
clients: 8192
ttlMs: 3600000
before: [acquire]
cycle: [cached]
after: [release]
