"""Lock tokens and session ids."""

import os
from collections.abc import Callable

_TOKEN_BYTES = 16
_BLOCK_TOKENS = 64


class Tokens:
    """An iterator that reads its random bits in blocks, because each system call gives up the GIL.

    A block lasts for one turn of the event loop. Two instances that start from one memory snapshot would
    otherwise send the same token, and both hold the lock.
    """

    def __init__(self, defer: Callable[[Callable[[], object]], None]) -> None:
        self._defer = defer
        self._block = bytearray()

    def __iter__(self) -> Tokens:
        return self

    def __next__(self) -> str:
        if not self._block:
            self._block += os.urandom(_BLOCK_TOKENS * _TOKEN_BYTES)
            self._defer(self._block.clear)
        token = self._block[-_TOKEN_BYTES:].hex()
        del self._block[-_TOKEN_BYTES:]
        return token
