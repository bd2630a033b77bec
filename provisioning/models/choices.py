"""The choices of a column that holds an enum."""

from __future__ import annotations

from enum import StrEnum

from provisioning.domain.enums import (
    label_of,
)


def choices_of(enum: type[StrEnum]) -> list[tuple[str, str]]:
    return [(member.value, label_of(member)) for member in enum]
