"""Passes a client, a lock and a handle to a process pool: pools.py START_METHOD."""

import multiprocessing
import sys
from concurrent.futures import ProcessPoolExecutor

from work import PREFIX, client, outlast_ttl

from holdfast import Handle


def finish(handle: Handle) -> int:
    with client.adopt(handle) as lock:
        return lock.fencing_token


if __name__ == "__main__":
    with (
        client.lock(f"{PREFIX}/parent") as lock,
        ProcessPoolExecutor(1, multiprocessing.get_context(sys.argv[1])) as pool,
    ):
        print("client:", pool.submit(outlast_ttl, client).result())
        print("lock:", pool.submit(repr, lock).exception())
        print("handle:", pool.submit(finish, lock.detach()).result() == lock.fencing_token)
