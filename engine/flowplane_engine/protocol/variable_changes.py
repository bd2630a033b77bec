"""A change of variables that the instance's partition computes and checks, because the history may lag."""

from __future__ import annotations

from typing import Final

import msgspec

STALE_CHANGE: Final = "A variable has changed since it was read. Nothing was changed now. Check its present value."
# A repeat would apply an expression such as `amount * 100` to its own result.
UNCONFIRMED_CHANGE: Final = "The engine has not confirmed the change. Check the variable before you repeat it."


class VariableChange(msgspec.Struct):
    """Constants and expressions for some element instances of one process instance.

    A change with a `change_id` takes effect only once, however often it is sent.
    """

    scope_keys: list[int]
    is_local: bool
    variables: bytes
    expressions: dict[str, str]
    expected_version: str | None = None
    change_id: str = ""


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
