# Renews held locks. The TTL is long, so that no lock expires during the run.
about: renew locks that are held
ttlMs: 3600000
before: [acquire]
cycle: [renew]
after: [release]
