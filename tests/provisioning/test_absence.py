"""The period in which an outage explains an expired lease."""

from __future__ import annotations

from provisioning.absence import Absence


def test_an_outage_is_recent_while_it_lasts_and_during_the_grace_period() -> None:
    times = [0.0]
    outage = Absence(40.0, lambda: times[-1])
    outage.end()
    readings = [outage.forgives]
    outage.note()
    times.append(600.0)
    readings.append(outage.forgives)
    outage.end()
    times.append(639.0)
    outage.end()
    readings.append(outage.forgives)
    times.append(640.0)
    readings.append(outage.forgives)
    assert readings == [False, True, True, False]
