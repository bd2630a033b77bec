"""When a cluster's view may be asked."""

from datetime import UTC, datetime

import pytest

from provisioning import policy
from provisioning.domain.enums import PauseReason
from provisioning.domain.health import Health
from provisioning.domain.situation import Deletion, RegionStatus, Situation
from provisioning.domain.spec import Lifecycle


@pytest.mark.parametrize(
    ("situation", "has_endpoint", "code", "words"),
    [
        (Situation("1.3.0"), True, "no_view", "Upgrade the cluster to 1.4.0"),
        (Situation("8.5.8"), True, "no_view", "former engine"),
        (Situation("1.4.0", lifecycle=Lifecycle.SUSPENDED), True, "engine_not_running", "an admin resumes it"),
        (Situation("1.4.0", deletion=Deletion.UNDOABLE), True, "engine_not_running", "being deleted"),
        (Situation("1.4.0"), False, "engine_not_running", "not started"),
    ],
)
def test_a_view_that_cannot_answer_is_not_asked(situation, has_endpoint, code, words):
    refusal = policy.view_refusal(situation, has_endpoint=has_endpoint, since="1.4.0", lack="has no view")
    assert refusal.code == code
    assert words in refusal.message


def test_an_unhealthy_and_paused_cluster_in_maintenance_is_asked():
    region = RegionStatus(maintenance_since=datetime(2030, 1, 1, tzinfo=UTC))
    situation = Situation("1.4.0", health=Health(), pause_reason=PauseReason.STALE_DATABASE, region=region)
    assert policy.view_refusal(situation, has_endpoint=True, since="1.4.0", lack="has no view") is None
