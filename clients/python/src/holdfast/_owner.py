"""The default owner, such as "orders@web-2:4711"."""

import os
import re
import socket
import sys
from pathlib import PurePath

from . import _limits as limits
from ._errors import BadRequestError
from ._options import string_of


def process_owner() -> str:
    """Empty without a host name. A child process must call it again."""
    program = os.environ.get("OTEL_SERVICE_NAME") or _program()
    return environment_owner() or owner_of(program, socket.gethostname(), os.getpid())


def environment_owner() -> str:
    """Returns `HOLDFAST_OWNER`, which may be empty. Raises if it is invalid."""
    given = os.environ.get("HOLDFAST_OWNER", "")
    if re.search("[\x00-\x1f\x7f-\x9f]", given):
        raise BadRequestError("HOLDFAST_OWNER must not have control characters")
    return string_of("HOLDFAST_OWNER", given, limits.OWNER_BYTES_MAX)


def owner_of(program: str, host: str, pid: int) -> str:
    """Follows "The default owner" in docs/internals/clients.md."""
    if not host:
        return ""
    name = re.sub(r"[^\w.-]", "_", program or "_").encode()
    host = re.sub(r"[^\w.-]", "_", host, flags=re.ASCII)
    left = limits.DEFAULT_OWNER_BYTES_MAX - len(f"@:{pid}")
    host_max = left - min(len(name), limits.PROGRAM_BYTES_KEPT)
    if len(host) > host_max:
        host = host.partition(".")[0][-host_max:]
    return f"{name[: left - len(host)].decode(errors='ignore')}@{host}:{pid}"


def _program() -> str:
    script = sys.argv[0] if sys.argv else ""
    if script in ("", "-", "-c", "-m"):
        return "python"
    path = PurePath(script)
    return path.parent.name if path.name == "__main__.py" else path.name.removesuffix(".py")
