"""Programs read the reasons of the condition `HistoryKept`, so the manual must explain each of them."""

import pytest

from embedded.setup import CHECKOUT
from provisioning.domain.history_losses import HistoryState


@pytest.mark.parametrize("state", [it for it in HistoryState if it not in (HistoryState.UNKNOWN, HistoryState.KEPT)])
def test_the_manual_names_each_reason(state):
    assert f"`{state}`" in (CHECKOUT / "docs/admin/history.md").read_text()
