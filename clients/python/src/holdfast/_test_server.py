"""Runs `holdfast test-server`, and exchanges lines of JSON with it."""

import atexit
import json
import os
import shutil
import subprocess
import sysconfig
import threading
from contextlib import suppress
from functools import cache
from subprocess import PIPE
from typing import IO, cast

from ._values import Message

# For the start and for each command. Only a server that hangs takes this long.
_RESPONSE_SECONDS = 60
_starting = threading.Lock()
# The server outlives the test that starts it, so it gets nothing that this test has changed.
_ENVIRONMENT = dict(os.environ)
_FOLDER = os.getcwd()


class HoldfastServiceError(Exception):
    """The test server is missing, or rejected a command.

    It is no `HoldfastError`, so that the code under test doesn't take it for a failure of its lock.
    """


class ServerProcess:
    def __init__(self, program: str) -> None:
        self._program = program
        self._process = subprocess.Popen(
            [program, "test-server"], stdin=PIPE, stdout=PIPE, env=_ENVIRONMENT, cwd=_FOLDER
        )
        self._input = cast(IO[bytes], self._process.stdin)
        self._output = cast(IO[bytes], self._process.stdout)
        self._turn = threading.Lock()
        self._last_id = 0
        self._parent = os.getpid()
        atexit.register(self._stop)
        self._read(None)

    def send(self, command: Message) -> Message:
        with self._turn:
            self._last_id += 1
            # If the server has ended, the read reports that.
            with suppress(BrokenPipeError):
                self._input.write(json.dumps({"id": self._last_id, **command}).encode() + b"\n")
                self._input.flush()
            response = self._read(self._last_id)
        if "error" in response:
            raise HoldfastServiceError(response["error"])
        return response

    def _read(self, wanted_id: int | None) -> Message:
        watchdog = threading.Timer(_RESPONSE_SECONDS, self._process.kill)
        watchdog.start()
        try:
            # An interrupt, such as a test's timeout, can leave the response to an earlier command unread.
            for line in self._output:
                if (response := json.loads(line)).get("id") == wanted_id:
                    return cast(Message, response)
        finally:
            watchdog.cancel()
        status = self._process.wait()
        raise HoldfastServiceError(
            f"{self._program} test-server has ended with status {status}; see its standard error"
        )

    def _stop(self) -> None:
        if os.getpid() == self._parent:
            with suppress(BrokenPipeError), self._process:
                # Closing its input is not enough while a forked process has a copy of the pipe.
                self._process.terminate()


def shared_server() -> ServerProcess:
    with _starting:
        return _server_of(os.getpid())


@cache
def _server_of(_process_id: int) -> ServerProcess:
    """A forked process starts its own, or two processes would read each other's responses."""
    return ServerProcess(find_program())


def find_program() -> str:
    given = os.environ.get("HOLDFAST_PROGRAM") or _ENVIRONMENT.get("HOLDFAST_PROGRAM")
    # The scripts of a virtual environment are on the PATH only if it has been activated.
    path = os.pathsep.join(
        [sysconfig.get_path("scripts"), *os.get_exec_path(), *os.get_exec_path(_ENVIRONMENT)]
    )
    if program := shutil.which(given or "holdfast", path=path):
        return os.path.abspath(program)
    cause = f"HOLDFAST_PROGRAM is {given!r}, which is no program" if given else "holdfast is not on the PATH"
    raise HoldfastServiceError(
        f"{cause}. Install a release's wheel holdfast_program with pip, or unpack its archive and set "
        "HOLDFAST_PROGRAM to bin/holdfast in it. On macOS, install the server's npm tarball instead "
        "(docs/guides/installing.md)"
    )
