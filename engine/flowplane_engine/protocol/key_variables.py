"""The setting that gives a process's instances their business key."""

import msgspec


class KeyVariable(msgspec.Struct, frozen=True):
    """A process's id, and a variable or a path within one."""

    id: str
    variable: str
