"""What the steps of an instance must know while it follows a client's instructions (`core.commands.instructions`)."""

from __future__ import annotations

from dataclasses import dataclass
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from collections.abc import Sequence

    from flowplane_engine.core.tables.instances import ElementInstance


@dataclass(slots=True)
class Instructed:
    """One instruction in progress.

    Attributes:
        has_more: further instructions follow, so the process instance stays even without a token.
        has_skipped: a listener or a parameter was left out.
    """

    process_instance: ElementInstance
    skips_listeners: bool
    skips_parameters: bool
    has_more: bool
    has_skipped: bool = False

    def keeps(self, instance: ElementInstance) -> bool:
        """Return whether an instance must not finish yet."""
        return self.has_more and instance is self.process_instance

    def select[T](self, instance: ElementInstance, parts: Sequence[T], *, are_listeners: bool) -> Sequence[T]:
        """Return an element instance's listeners or parameters, unless the client skips them."""
        is_skipped = self.skips_listeners if are_listeners else self.skips_parameters
        if parts and is_skipped and instance.process_instance is self.process_instance:
            self.has_skipped = True
            return ()
        return parts
