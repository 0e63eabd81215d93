# A client that holds locks in many slots, and keeps them alive for a while with one keepalive per second.
about: sessions with 500 locks each, kept alive three times, then ended
rate: 5000
names: 50000
clients: 50
cycle:
  - session.open
  - acquire: { times: 500 }
  - session.keepalive
  - hold: 1000
  - session.keepalive
  - hold: 1000
  - session.keepalive
  - session.end
