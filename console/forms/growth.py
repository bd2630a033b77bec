"""Forms for a larger disk, and for the ceilings of automatic growth."""

from __future__ import annotations

from collections.abc import Iterable
from typing import Any

from django import forms

from console.forms.changes import ChoiceForm
from provisioning.domain.sizing import GROWTH_PERCENT, MAX_DISK_GIB, MIB_PER_GIB

_THRESHOLD = f"{GROWTH_PERCENT}\N{NO-BREAK SPACE}%"
_BEYOND_PLAN = ", beyond your plan"
_NO_LARGER_SIZE = "No available size with this cluster’s layout has more memory. An operator can add one."


def disk_choices(disk_mib: int, allowed_gib: int, current_gib: int = 0) -> list[tuple[str, str]]:
    """Return the powers of two above a disk, and a current choice that the API may have made.

    Those for which the plan has no room are marked.
    """
    larger = {2**power for power in range(MAX_DISK_GIB.bit_length()) if 2**power * MIB_PER_GIB > disk_mib}
    fitting_gib = max(allowed_gib, disk_mib // MIB_PER_GIB)
    offered = sorted({*larger, current_gib} - {0})
    return [(str(gib), f"{gib:,} GiB{_BEYOND_PLAN if gib > fitting_gib else ''}") for gib in offered]


class DiskForm(ChoiceForm):
    """The new disk of each node."""

    choice_field = "disk_gib"
    disk_gib = forms.ChoiceField(label="Disk of each node")

    def service_arguments(self) -> dict[str, Any]:
        """Pass the choice as a number."""
        return {"disk_gib": int(super().service_arguments()["disk_gib"])}


class CeilingsForm(ChoiceForm):
    """The disk and the size up to which a cluster grows by itself."""

    choice_field = "max_disk_gib"
    max_disk_gib = forms.TypedChoiceField(
        label="Largest disk of each node",
        coerce=int,
        required=False,
        empty_value=None,
        help_text=f"The disk at least doubles when it or the history’s share is {_THRESHOLD} full. It never shrinks.",
    )
    max_size = forms.ChoiceField(
        label="Largest size",
        required=False,
        help_text=f"The cluster gets the next size when its memory stays {_THRESHOLD} full. Its nodes restart.",
    )

    def __init__(
        self, *args: Any, sizes: Iterable[Any], beyond_plan: Iterable[str], has_larger_size: bool, **kwargs: Any
    ) -> None:
        super().__init__(*args, **kwargs)
        field = self.fields["max_size"]
        assert isinstance(field, forms.ChoiceField)
        named = {size.slug: f"{size.name} ({size.memory_mib:,} MiB of memory)" for size in sizes}
        for slug in beyond_plan:
            named[slug] += _BEYOND_PLAN
        field.choices = [("", "Do not grow"), *named.items()]
        if not has_larger_size:
            field.help_text = _NO_LARGER_SIZE
