# Like acquire-release, but with realistic hold times: uniformly distributed from 20 to 200 ms.
about: take locks, hold them for 20 to 200 ms, release them
rate: 20000
clients: 20000
names: 20000
cycle:
  - acquire
  - hold: [20, 200]
  - release
