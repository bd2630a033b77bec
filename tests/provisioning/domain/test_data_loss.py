"""A lost majority: its stored form, and which decision applies to it."""

from dataclasses import replace
from datetime import UTC, datetime, timedelta

import pytest

from provisioning.domain.data_loss import DataLoss

NOON = datetime(2026, 5, 1, 12, tzinfo=UTC)
LOSS = DataLoss((0, 1), (2,), complete_until=NOON, next_node=2)


def test_only_numbers_are_read_from_a_node():
    assert DataLoss.from_json(LOSS.to_json() | {"note": "canary"}) == LOSS
    with pytest.raises(ValueError, match="canary"):
        DataLoss.from_json(LOSS.to_json() | {"empty_nodes": ["canary"]})


def test_a_decision_does_not_apply_once_the_cluster_has_served_again():
    assert LOSS.is_accepted(NOON + timedelta(minutes=5))
    assert not LOSS.is_accepted(NOON - timedelta(minutes=5))
    assert not LOSS.is_accepted(None)


def test_continuing_is_offered_only_if_a_node_has_data():
    assert "to continue" in LOSS.explain(None)
    assert "continue" not in replace(LOSS, empty_nodes=(0, 1, 2), surviving_nodes=()).explain(NOON)
