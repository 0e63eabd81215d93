"""Logging that never blocks its caller. A handler can block for any time, as on a full pipe."""

from __future__ import annotations

import asyncio
import logging
from collections import deque
from contextlib import suppress
from typing import Any

from . import _limits as limits
from ._threads import Starter

_logger = logging.getLogger("holdfast")


class Log:
    """Takes messages on the runtime's thread, and passes them to the logger `holdfast` on another."""

    def __init__(self, loop: asyncio.AbstractEventLoop, start: Starter) -> None:
        self._loop = loop
        self._start = start
        self._queue: deque[tuple[int, str, bool]] = deque()
        self._dropped = 0
        self.is_writing = False
        self.for_websockets: logging.Logger = _LibraryLogger(self)

    def warning(self, message: str) -> None:
        """Reaches stderr even if the program has not set up logging."""
        self._add(logging.WARNING, message, needs_handler=False)

    def routine(self, level: int, message: str) -> None:
        """Reaches only the program's own handlers."""
        self._add(level, message, needs_handler=True)

    def _add(self, level: int, message: str, *, needs_handler: bool) -> None:
        # Not `isEnabledFor`, which may wait for the logging module's mutex.
        if level < _logger.getEffectiveLevel():
            return
        if len(self._queue) < limits.LOG_QUEUE_MAX:
            self._queue.append((level, message, needs_handler))
        else:
            self._dropped += 1
        self._start_writing()

    def _start_writing(self) -> None:
        if self._queue and not self.is_writing:
            # No thread can start while the interpreter exits, or at the system's limit.
            with suppress(RuntimeError):
                self._start(self._write)
                self.is_writing = True

    def _write(self) -> None:
        try:
            while self._queue:
                level, message, needs_handler = self._queue.popleft()
                if not needs_handler or _logger.hasHandlers():
                    _logger.log(level, message)
        finally:
            self._loop.call_soon_threadsafe(self._written)

    def _written(self) -> None:
        self.is_writing = False
        dropped, self._dropped = self._dropped, 0
        if dropped:
            self.warning(f"Holdfast dropped {dropped} log messages, because a log handler was too slow")
        self._start_writing()


class _LibraryLogger(logging.Logger):
    """Outside the logging hierarchy, so that the library calls none of the program's handlers."""

    def __init__(self, log: Log) -> None:
        super().__init__("holdfast.websockets")
        self._target = log

    def isEnabledFor(self, level: int) -> bool:
        # At the level DEBUG the library logs headers and frames, which have keys and lock tokens.
        return level >= logging.WARNING

    def _log(self, level: int, msg: object, args: Any, *_more: Any, **_options: Any) -> None:
        self._target.routine(level, f"websockets: {str(msg) % args if args else msg}")
