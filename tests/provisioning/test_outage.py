"""The period in which an outage explains an expired lease."""

from __future__ import annotations

from provisioning.outage import DatabaseOutage


def test_an_outage_is_recent_while_it_lasts_and_during_the_grace_period() -> None:
    times = [0.0]
    outage = DatabaseOutage(40.0, lambda: times[-1])
    outage.record_success()
    readings = [outage.is_recent]
    outage.record_failure()
    times.append(600.0)
    readings.append(outage.is_recent)
    outage.record_success()
    times.append(639.0)
    outage.record_success()
    readings.append(outage.is_recent)
    times.append(640.0)
    readings.append(outage.is_recent)
    assert readings == [False, True, True, False]
