"""Tells from the caller's bytecode whether it means to release a lock on every path.

A signal handler can raise between `acquire` and `try`, or before the first line of `release`. The lock
object then becomes unreachable. That alone is no reason to release, because programs also drop a lock
that they want to hold until they exit. So only a scoped lock is released: one that goes to a `with`
statement, to a `finally` clause, or to the `ExitStack` of a `with` statement.

Code that is not recognized counts as not scoped, which never ends a lock early.
"""

from __future__ import annotations

import dis
import inspect
from functools import lru_cache
from types import CodeType, FrameType
from typing import Literal, NamedTuple

from . import _limits as limits

# Instructions that await a value, or leave it on top of the stack.
_SKIPPED = frozenset(
    {"GET_AWAITABLE", "SEND", "END_SEND", "YIELD_FROM", "YIELD_VALUE", "RESUME", "JUMP_BACKWARD_NO_INTERRUPT"}
    | {"NOP", "NOT_TAKEN", "EXTENDED_ARG", "PRECALL", "TO_BOOL", "COPY", "DUP_TOP"}
    # Only Python 3.10 has instructions for the bounds of a `try`.
    | {"SETUP_FINALLY", "POP_BLOCK"}
)
_WITH = ("SETUP_WITH", "BEFORE_WITH", "BEFORE_ASYNC_WITH", "LOAD_SPECIAL")
_VARIABLE = ("LOAD_FAST", "LOAD_DEREF", "LOAD_NAME")
_GOTO = ("JUMP_FORWARD", "JUMP_BACKWARD", "JUMP_ABSOLUTE")
_ENTER = ("enter_context", "enter_async_context")


class _Step(NamedTuple):
    offset: int
    op: str
    argument: object
    # The offset to which it may jump.
    target: int | None

    def releases(self) -> bool:
        is_lookup = self.op in ("LOAD_ATTR", "LOAD_METHOD")
        return self.op in _WITH or (is_lookup and self.argument in ("release", "end"))

    def loads(self, variable: object) -> bool:
        return self.op.startswith(_VARIABLE) and self.argument == variable


def is_scoped() -> bool:
    """Call this on the caller's thread, inside the call that acquires."""
    frame = inspect.currentframe()
    while frame is not None:
        if frame.f_globals.get("__package__") != __package__:
            use = "stacked" if frame.f_code.co_name in _ENTER else _use_of(frame.f_code, frame.f_lasti)
            if use != "returned":
                return use == "released" or (use == "stacked" and _is_stack_scoped(frame))
        frame = frame.f_back
    return False


def _is_stack_scoped(frame: FrameType | None) -> bool:
    while frame is not None and "pop_all" not in frame.f_code.co_names:
        if any(name.endswith("ExitStack") for name in frame.f_code.co_names):
            return _enters_its_stacks(frame.f_code)
        frame = frame.f_back
    return False


@lru_cache(limits.CALL_SITES_MAX)
def _enters_its_stacks(code: CodeType) -> bool:
    steps = [step for step in _steps_of(code) if step.op != "PUSH_NULL"]
    stacks = [
        at
        for at, step in enumerate(steps[:-2])
        if str(step.argument).endswith("ExitStack") and steps[at + 1].op.startswith("CALL")
    ]
    return bool(stacks) and all(steps[at + 2].op in _WITH for at in stacks)


def _steps_of(code: CodeType) -> list[_Step]:
    # The targets of SETUP_WITH and SETUP_ASYNC_WITH are exception handlers.
    jumps = {op for op in (*dis.hasjrel, *dis.hasjabs) if not dis.opname[op].startswith("SETUP")}
    return [
        _Step(one.offset, one.opname, one.argval, one.argval if one.opcode in jumps else None)
        for one in dis.get_instructions(code)
        if one.opname not in _SKIPPED
    ]


def _index_of(steps: list[_Step], offset: int) -> int:
    return next((at for at, step in enumerate(steps) if step.offset >= offset), len(steps) - 1)


@lru_cache(limits.CALL_SITES_MAX)
def _use_of(code: CodeType, call_offset: int) -> Literal["released", "returned", "stacked", "kept"]:
    """What the code does with the result of a call."""
    steps = _steps_of(code)
    at = _index_of(steps, call_offset + 1)
    step = steps[at]
    if step.op == "RETURN_VALUE":
        return "returned"
    if step.op in ("STORE_FAST", "STORE_DEREF", "STORE_NAME"):
        return "released" if _always_releases(steps, at) else "kept"
    if step.op.startswith("CALL"):
        for earlier in reversed(steps[:at]):
            if earlier.argument in _ENTER:
                return "stacked"
            if earlier.op.startswith(("POP_", "STORE_")):
                break
    return "released" if step.releases() else "kept"


def _always_releases(steps: list[_Step], store: int) -> bool:
    """Whether the variable is released on each path to a return, and also after an exception."""
    variable = steps[store].argument
    releases = {
        at for at in range(store + 1, len(steps)) if steps[at].releases() and steps[at - 1].loads(variable)
    }
    reached, ahead = set[int](), [store + 1]
    while ahead:
        at = ahead.pop()
        if at >= len(steps) or steps[at].op.startswith("RETURN"):
            return False
        if steps[at].op.startswith(("STORE_", "DELETE_")) and steps[at].argument == variable:
            return False
        if at not in reached and at not in releases:
            ahead += _successors(steps, at, variable)
        reached.add(at)
    # A `finally` clause is compiled twice, and no jump leads to the copy for exceptions.
    return any(at not in reached or steps[at].op in _WITH for at in releases)


def _successors(steps: list[_Step], at: int, variable: object) -> list[int]:
    step = steps[at]
    if step.target is None:
        return [] if "RAISE" in step.op else [at + 1]
    target = _index_of(steps, step.target)
    if step.op.startswith("POP_JUMP") and steps[at - 1].loads(variable):
        # The variable has a lock, so it is true and not None.
        return [target if step.op.endswith(("IF_TRUE", "IF_NOT_NONE")) else at + 1]
    return [target] if step.op in _GOTO else [target, at + 1]
