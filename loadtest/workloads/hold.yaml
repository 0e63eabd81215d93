# Leaves its locks held, so that later measurements can run against a server with many held locks.
about: take locks, read them, and leave them held
ttlMs: 86400000
before: [acquire]
cycle: [get]
