# Acquires without waiting, on names with Zipf popularity: the n-th is requested 1/n as often as the first.
# Rejections are expected and do not count as errors.
about: non-waiting acquires of hot names; rejections (lock_held) are expected
rate: 10000
names: 1000
clients: 4096
popularity: { zipf: 1 }
expect: [lock_held]
cycle:
  - acquire
  - hold: 5
  - release
