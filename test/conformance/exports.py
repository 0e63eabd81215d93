"""Prints the public names of the package `holdfast`, one line per name and per parameter."""

import inspect

import holdfast


def describe(name: str, value: object) -> None:
    print(name)
    if not inspect.isfunction(value):
        return
    parameters = inspect.signature(value).parameters.values()
    required = [one.name for one in parameters if one.default is one.empty]
    print(name, "requires", required, "async" if inspect.iscoroutinefunction(value) else "")
    for at, one in enumerate(parameters):
        has_position = one.kind not in (one.KEYWORD_ONLY, one.VAR_KEYWORD)
        print(name, one.name, one.kind, at if has_position else "", one.default)


for export in holdfast.__all__:
    kind = getattr(holdfast, export)
    print(export, "requires", sorted(getattr(kind, "__required_keys__", ())))
    for base in kind.__mro__:
        if base.__name__ in holdfast.__all__ or base.__module__ == "builtins":
            print(export, "is a", base.__name__)
    for member in {*dir(kind), *getattr(kind, "__annotations__", ())}:
        if not member.startswith("_") or member == "__init__":
            describe(f"{export}.{member}", getattr(kind, member, None))
