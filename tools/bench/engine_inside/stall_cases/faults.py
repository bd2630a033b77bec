"""An injected fault. It remembers its victims, which makes it the source of the truth."""

from __future__ import annotations

from dataclasses import dataclass, field
from random import Random

from flowplane_engine.core.state.state import State
from flowplane_engine.core.tables.instances import ElementInstance, Timer

from tools.bench.engine_inside.stall_cases.case import Reason, Stall


@dataclass
class Fault:
    """From `since` on, it hits the `first` tokens that meet it, and a `share` of the later ones.

    With `blocks_element` it holds every token at the element, whether that has met it or not.
    """

    stall: Stall
    since: int
    first: int = 0
    share: float = 1.0
    blocks_element: bool = False
    _is_victim: dict[int, bool] = field(default_factory=dict)

    def hits(self, token: ElementInstance, time: int, rng: Random) -> bool:
        """Decide, once for each token, whether it is a victim."""
        if time < self.since:
            return False
        if token.key not in self._is_victim:
            self._is_victim[token.key] = len(self._is_victim) < self.first or rng.random() < self.share
        return self._is_victim[token.key]

    def find_held_tokens(self, state: State) -> list[ElementInstance]:
        """Return the tokens that still wait because of this fault."""
        if not self.blocks_element:
            return [token for key, token in state.instances.items() if self._is_victim.get(key)]
        tokens = [token for token in state.instances.values() if token.element.id == self.stall.subject]
        if self.stall.reason is Reason.OVERDUE_TIMER:
            return [t for t in tokens if any(isinstance(wait, Timer) and wait.due <= state.now for wait in t.waits)]
        return tokens
