# A client that opens a session, acquires twenty locks in it, renews them all with one keepalive, and ends it.
about: sessions with twenty locks each, kept alive once, then ended
rate: 10000
names: 20000
clients: 1000
cycle:
  - session.open
  - acquire: { times: 20 }
  - hold: 1000
  - session.keepalive
  - hold: 1000
  - session.end
