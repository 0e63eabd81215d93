"""What every host runs. Importing it takes a lock, as a migration would before the workers are forked."""

import ctypes
import os

from holdfast import Holdfast

PREFIX = os.environ["LOCK_PREFIX"]
TTL = 3


def token() -> str:
    """The server needs none, but the client must be able to call a function in every host."""
    return ""


client = Holdfast(os.environ["LOCKS_URL"], api_key=token, timeout=60)

with client.lock(f"{PREFIX}/migration", wait=60):
    pass


def outlast_ttl(locks: Holdfast = client) -> str:
    """Holds a lock beyond its TTL without letting any greenlet run, like a database driver in C."""
    with locks.lock(f"{PREFIX}/work", ttl=TTL) as lock:
        ctypes.CDLL(None).usleep(TTL * 1_100_000)
        listed = [state.name for state in locks.list(lock.name)]
        return "held" if not lock.lost and listed == [lock.name] else "lost"
