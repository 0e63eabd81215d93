"""The Python side of main.ts: load.py CLIENT URL CALLERS CONNECTIONS WARMUP_SECONDS SECONDS.

Prints an empty line after the warm-up. Then prints how many locks the callers acquired and
released, in how many seconds, and the CPU seconds.
"""

import asyncio
import os
import sys
import threading
import time
from collections.abc import Callable
from contextlib import AbstractAsyncContextManager, AbstractContextManager

import redis
import redis.asyncio

import holdfast

client, url = sys.argv[1:3]
callers, connections = map(int, sys.argv[3:5])
warmup_seconds, seconds = map(float, sys.argv[5:7])
TTL = 30
counts = [0] * callers


def name_of(caller: int) -> str:
    """Locks that the last run left behind have other names."""
    return f"{os.getpid()}/{caller}"


def run_threads(lock: Callable[[str], AbstractContextManager[object]]) -> None:
    # Busy threads would slow down the start of the others.
    all_started = threading.Event()

    def loop(caller: int) -> None:
        name = name_of(caller)
        all_started.wait()
        while True:
            with lock(name):
                pass
            counts[caller] += 1

    for caller in range(callers):
        threading.Thread(target=loop, args=(caller,), daemon=True).start()
    all_started.set()


def run_tasks(lock: Callable[[str], AbstractAsyncContextManager[object]]) -> None:
    async def loop(caller: int) -> None:
        name = name_of(caller)
        while True:
            async with lock(name):
                pass
            counts[caller] += 1

    async def all_loops() -> None:
        await asyncio.gather(*map(loop, range(callers)))

    threading.Thread(target=asyncio.run, args=(all_loops(),), daemon=True).start()


def fail(failure: threading.ExceptHookArgs) -> None:
    print(repr(failure.exc_value), file=sys.stderr, flush=True)
    os._exit(1)


threading.excepthook = fail
match client:
    case "holdfast-threads":
        blocking = holdfast.Holdfast(url)
        run_threads(lambda name: blocking.lock(name, ttl=TTL))
    case "holdfast-asyncio":
        awaiting = holdfast.AsyncHoldfast(url)
        run_tasks(lambda name: awaiting.lock(name, ttl=TTL))
    case "redis-threads":
        pool = redis.BlockingConnectionPool.from_url(url, max_connections=connections, timeout=None)
        blocking_redis = redis.Redis(connection_pool=pool)
        run_threads(lambda name: blocking_redis.lock(name, timeout=TTL))
    case "redis-asyncio":
        async_pool = redis.asyncio.BlockingConnectionPool.from_url(
            url, max_connections=connections, timeout=None
        )
        awaiting_redis = redis.asyncio.Redis(connection_pool=async_pool)
        run_tasks(lambda name: awaiting_redis.lock(name, timeout=TTL))

time.sleep(warmup_seconds)
print(flush=True)
before, started_at, cpu = sum(counts), time.monotonic(), time.process_time()
time.sleep(seconds)
while sum(counts) == before:
    time.sleep(seconds)
print(sum(counts) - before, time.monotonic() - started_at, time.process_time() - cpu, flush=True)
os._exit(0)
