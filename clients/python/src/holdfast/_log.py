"""Logging that never blocks its caller. A handler can block for any time, as on a full pipe."""

from __future__ import annotations

import asyncio
import logging
from functools import partial
from typing import Any

from . import _limits as limits
from ._background import Background
from ._threads import Starter

_logger = logging.getLogger("holdfast")


class Log:
    """Takes messages on the runtime's thread, and passes them to the logger `holdfast` on another."""

    def __init__(self, loop: asyncio.AbstractEventLoop, start: Starter) -> None:
        self._writer = Background(loop, start, self._written)
        self._dropped = 0
        self.for_websockets: logging.Logger = _LibraryLogger(self)

    @property
    def is_writing(self) -> bool:
        return self._writer.is_running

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
        if len(self._writer.queue) < limits.LOG_QUEUE_MAX:
            self._writer.add(partial(_write, level, message, needs_handler))
        else:
            self._dropped += 1
            self._writer.start()

    def _written(self) -> None:
        dropped, self._dropped = self._dropped, 0
        if dropped:
            self.warning(f"Holdfast dropped {dropped} log messages, because a log handler was too slow")


def _write(level: int, message: str, needs_handler: bool) -> None:
    if not needs_handler or _logger.hasHandlers():
        _logger.log(level, message)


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
