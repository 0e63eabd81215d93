# Leaves its locks held, so that later measurements can run against a server with many held locks.
about: take locks, read them, and leave them held
owner: orders@web-5d8f7c9b6-x2kqp:471
ttlMs: 86400000
before: [acquire]
cycle: [get]
