# Acquires locks, holds them for the time given by --hold, and releases them.
about: acquire and release locks; each counts as one op
cycle:
  - acquire
  - hold: 0
  - release
