"""Runs the commands of test/conformance/driver.ts with the Python client: `threads` or `asyncio`."""

import asyncio
import inspect
import json
import os
import signal
import sys
import threading
from collections.abc import Callable
from concurrent.futures import Future, ThreadPoolExecutor
from functools import partial
from pathlib import Path
from queue import Queue
from typing import Any

import holdfast

IS_ASYNC = sys.argv[1] == "asyncio"
# After the end of its input, the driver ends by itself, or fails after this time.
ORPHAN_SECONDS = 30
COMMAND_BYTES_MAX = 64 * 1024 * 1024
Command = dict[str, Any]

objects: dict[int, Any] = {}
tasks: dict[int, asyncio.Task[None]] = {}
stops: dict[int, threading.Event] = {}
pool = ThreadPoolExecutor(max_workers=2_000)
# A blocking call can be interrupted only on the main thread.
for_main_thread: Queue[tuple[Callable[[], Any], Future[Any]] | None] = Queue()


async def call(command: Command, function: Callable[..., Any], *args: Any, **kwargs: Any) -> Any:
    if IS_ASYNC:
        result = function(*args, **kwargs)
        return await result if inspect.isawaitable(result) else result
    if not command.get("isCancellable"):
        return await asyncio.wrap_future(pool.submit(function, *args, **kwargs))
    future: Future[Any] = Future()
    for_main_thread.put((partial(function, *args, **kwargs), future))
    return await asyncio.wrap_future(future)


def leave_block(held: Any) -> None:
    with held:
        pass


async def leave_async_block(held: Any) -> None:
    async with held:
        pass


def open_client(command: Command) -> object:
    key = Path(command["tokenFile"]).read_text if "tokenFile" in command else command.get("apiKey")
    kind = holdfast.AsyncHoldfast if IS_ASYNC else holdfast.Holdfast
    timeout = command["timeoutMs"] / 1000
    options = options_of(command, cluster_id="clusterId", ca_file="caFile", early_release="earlyRelease")
    return kind(command["urls"], api_key=key, timeout=timeout, **options)


def lock_options_of(command: Command) -> Command:
    durations = options_of(
        command, ttl="ttlMs", wait="waitMs", lock_delay="lockDelayMs", max_hold="maxHoldMs", keep="keepMs"
    )
    others = {n: command[n] for n in ("shared", "limit", "permits", "owner", "metadata") if n in command}
    return others | {option: ms / 1000 for option, ms in durations.items()}


class Campaign:
    """Its leader stays in each leadership until the next command."""

    def __init__(self, client: Any, command: Command) -> None:
        lead = self._lead_async if IS_ASYNC else self._lead
        self._run = partial(call, command, client.campaign, command["name"], lead, **lock_options_of(command))
        self._running: asyncio.Task[None] | None = None
        self._elected: Future[Any] = Future()
        self._dismissed = threading.Semaphore(0)

    def _lead(self, leadership: object) -> None:
        self._elected.set_result(leadership)
        self._dismissed.acquire()

    async def _lead_async(self, leadership: object) -> None:
        leading = asyncio.wrap_future(pool.submit(self._lead, leadership))
        try:
            await asyncio.shield(leading)
        finally:
            await leading

    async def next_leadership(self) -> Any:
        self._elected = Future()
        if self._running is None:
            self._running = asyncio.create_task(self._run())
        else:
            self._dismissed.release()
        ends = [self._running, asyncio.wrap_future(self._elected)]
        done, _ = await asyncio.wait(ends, return_when=asyncio.FIRST_COMPLETED)
        return done.pop().result()

    async def resign(self) -> None:
        if self._running is not None:
            self._dismissed.release()
            await self._running


class Work:
    """The work of a firing, which goes on until a command ends it."""

    def __init__(self) -> None:
        self.started: Future[Any] = Future()
        self.fails: Future[bool] = Future()
        self._was_cancelled = False

    def was_told(self) -> bool:
        return self._was_cancelled if IS_ASYNC else bool(self.started.result().lost)

    def run(self, lock: object) -> None:
        self.started.set_result(lock)
        if self.fails.result():
            raise RuntimeError("the work failed")

    async def run_async(self, lock: object) -> None:
        running = asyncio.wrap_future(pool.submit(self.run, lock))
        try:
            await asyncio.shield(running)
        except asyncio.CancelledError:
            self._was_cancelled = True
        await running


async def once(client: Any, command: Command) -> bool:
    work = objects[command["work"]]
    arguments = command["name"], command["key"], work.run_async if IS_ASYNC else work.run
    options = lock_options_of(command)
    if not IS_ASYNC:
        options["stop"] = stops[command["id"]] = threading.Event()
    return bool((await call(command, client.once, *arguments, **options)).ran)


async def hold(client: Any, command: Command) -> list[int] | None:
    options = lock_options_of(command)
    match command["op"]:
        case "acquire":
            held = await call(command, client.acquire, command["name"], **options)
        case "try":
            held = await call(command, client.try_acquire, command["name"], **options)
        case "acquireAll":
            held = await call(command, client.acquire_all, command["names"], **options)
        case "elect":
            leadership = client.elect(command["name"], **options)
            held = await call(command, leadership.__aenter__ if IS_ASYNC else leadership.__enter__)
        case "started":
            held = await asyncio.wrap_future(client.started)
        case "nextLeadership":
            held = await client.next_leadership()
        case _:
            options = options_of(options, max_hold="max_hold")
            held = await call(command, client.adopt, command["handle"], **options)
    objects[command["id"]] = held
    return held and [lock.fencing_token for lock in (held if "names" in command else [held])]


def options_of(command: Command, **fields: str) -> Command:
    return {option: command[field] for option, field in fields.items() if field in command}


def describe(state: holdfast.LockState) -> Command:
    holders = [{"owner": holder.owner, "fencingToken": holder.fencing_token} for holder in state.holders]
    return {"name": state.name, "queueLength": state.queue_length, "holders": holders}


async def perform(command: Command) -> Any:
    target: Any = objects.get(command.get("target", 0))
    match command["op"]:
        case "open":
            objects[command["id"]] = open_client(command)
        case "cancel" if IS_ASYNC:
            tasks[command["target"]].cancel()
        case "cancel" if command["target"] in stops:
            stops[command["target"]].set()
        case "cancel":
            signal.pthread_kill(threading.main_thread().ident or 0, signal.SIGINT)
        case "get":
            return describe(await call(command, target.get, command["name"]))
        case "verify":
            return await call(command, target.verify, command["name"], command["fencingToken"])
        case "watch":
            timeout = command["timeoutMs"] / 1000 if "timeoutMs" in command else None
            objects[command["id"]] = target.watch(command["name"], timeout=timeout)
        case "next":
            return describe(await call(command, anext if IS_ASYNC else next, target))
        case "remaining":
            return target.remaining() * 1000
        case "assertHeld":
            target.assert_held()
        case "leaveBlock":
            await call(command, leave_async_block if IS_ASYNC else leave_block, target)
        case "lost":
            await call(command, target.lost.wait)
            try:
                target.assert_held()
            except holdfast.LockLostError as error:
                return error.reason
        case "session":
            ttl, owner = command["ttlMs"] / 1000, command.get("owner")
            objects[command["id"]] = await call(command, target.session, ttl=ttl, owner=owner)
            return []
        case "list":
            states = target.list(**options_of(command, prefix="prefix", owner="owner", page_size="limit"))
            found = [state async for state in states] if IS_ASYNC else await call(command, list, states)
            return [describe(state) for state in found]
        case "forceRelease":
            options = options_of(command, reason="reason", fencing_token="fencingToken")
            return await call(command, target.force_release, command["name"], **options)
        case "close":
            grace = command["graceMs"] / 1000 if "graceMs" in command else None
            options = options_of(command, release="release", release_locks="releaseLocks")
            await call(command, target.close, grace=grace, **options)
        case "campaign":
            objects[command["id"]] = Campaign(target, command)
        case "work":
            objects[command["id"]] = Work()
        case "once":
            return await once(target, command)
        case "wasTold":
            return target.was_told()
        case "endWork":
            target.fails.set_result(command["fails"])
        case "resign":
            await target.resign()
        case "release" | "renew" | "detach" | "downgrade":
            return await call(command, getattr(target, command["op"]), **lock_options_of(command))
        case _:
            return await hold(target, command)
    return None


async def respond(command: Command) -> None:
    response: Command = {"id": command["id"]}
    try:
        response["result"] = await perform(command)
    except asyncio.CancelledError:
        response["error"] = {"code": "cancelled"}
    except Exception as error:
        holder = getattr(error, "holder", None)
        response["error"] = {
            "message": repr(error),
            "code": getattr(error, "code", None),
            "reason": getattr(error, "reason", None),
            "workReturned": getattr(error, "work_returned", None),
            "owner": holder and holder.owner,
            "queueLength": getattr(error, "queue_length", None),
            "retryAfterMs": getattr(error, "retry_after", 0) * 1000,
        }
    print(json.dumps(response), flush=True)


async def serve() -> None:
    commands = asyncio.StreamReader(COMMAND_BYTES_MAX)
    await asyncio.get_running_loop().connect_read_pipe(
        lambda: asyncio.StreamReaderProtocol(commands), sys.stdin
    )
    while line := await commands.readline():
        command = json.loads(line)
        tasks[command["id"]] = asyncio.create_task(respond(command))
    for_main_thread.put(None)
    await asyncio.sleep(ORPHAN_SECONDS)
    os._exit(1)


signal.signal(signal.SIGINT, signal.default_int_handler)
threading.Thread(target=asyncio.run, args=(serve(),), daemon=True).start()
for work, outcome in iter(for_main_thread.get, None):
    try:
        outcome.set_result(work())
    except KeyboardInterrupt:
        outcome.cancel()
    except Exception as failure:
        outcome.set_exception(failure)
