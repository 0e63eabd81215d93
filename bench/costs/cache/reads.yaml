# Runs alongside lock ops on the same locks and many others, so that the cache has changes to track.
about: cached reads
cycle: [cached]
