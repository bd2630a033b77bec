"""A change of variables that the instance's partition computes and checks, because the history may lag."""

from __future__ import annotations

from typing import Final

import msgspec

STALE_CHANGE: Final = "A variable has changed since it was read. Nothing was changed now. Check its present value."


class VariableChange(msgspec.Struct):
    """Constants and expressions for some element instances of one process instance."""

    scope_keys: list[int]
    is_local: bool
    variables: bytes
    expressions: dict[str, str]
    expected_version: str | None = None


class ChangedValue(msgspec.Struct, omit_defaults=True):
    """One variable before and after, as JSON."""

    name: str
    old_value: str | None
    new_value: str | None
    is_cut_off: bool
    lost_type: str = ""


class ChangePreview(msgspec.Struct):
    """What a change would do. `version` stands for all its old values."""

    version: str | None
    variables: list[ChangedValue]
    problem: str | None
