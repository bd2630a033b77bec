"""An instance that an outage has delayed never times out in silence for a signal that could not be kept."""

from flowplane_engine.core.tables.instances import Incident
from flowplane_engine.core.waits import retention
from tests.core.waits.races import GO, HOME, KEY, A, Outages, model, race
from tests.languages.bpmn import build as b

AWAY = 2
VARIABLES = b'{"customer":"Ada"}'


def miss_signals(*variables):
    """Broadcast signals in time for the wait after a message that an outage holds up."""
    cluster = Outages(model(b.catch("first", A), *race("two", GO)))
    cluster.start(AWAY, {"id": KEY})
    cluster.run(2)
    cluster.cut_off = {HOME}
    cluster.publish("A", KEY)
    for its_variables in variables:
        cluster.run(5)
        cluster.do(AWAY, "broadcast_signal", "go", its_variables)
    cluster.run(60)
    return cluster


def list_incidents(cluster):
    return [it.message for it in cluster.leaders[AWAY].state.waits.values() if isinstance(it, Incident)]


def test_an_erasure_keeps_a_signal_without_variables():
    cluster = miss_signals(b"{}")

    cluster.do(AWAY, "purge_log", b"")
    cluster.recover()

    assert "two-in-time" in cluster.path


def test_an_erasure_drops_only_the_signals_with_variables():
    cluster = miss_signals(b"{}", VARIABLES)

    cluster.do(AWAY, "purge_log", b"")

    kept = cluster.leaders[AWAY].state.kept_signals
    assert [signal.variables for signal in kept.signals] == [b"{}"]
    assert kept.last_number == 2


def test_an_instance_whose_signal_was_erased_is_suspended_before_its_deadline():
    cluster = miss_signals(VARIABLES)

    cluster.do(AWAY, "purge_log", b"")
    cluster.recover()
    cluster.run(60)

    (message,) = list_incidents(cluster)
    assert "may have missed a signal named 'go', which could not be kept during an outage" in message
    assert "two-late" not in cluster.path


def test_an_instance_whose_signal_was_lost_in_a_flood_is_suspended_before_its_deadline(monkeypatch):
    monkeypatch.setattr(retention, "_MAX_SIGNAL_BYTES", 0)
    cluster = miss_signals(VARIABLES)

    cluster.recover()
    cluster.run(60)

    assert len(list_incidents(cluster)) == 1
    assert "two-late" not in cluster.path


def test_a_punctual_instance_goes_on_after_a_signal_that_is_too_large_to_keep(monkeypatch):
    monkeypatch.setattr(retention, "_MAX_SIGNAL_BYTES", 0)
    cluster = Outages(model(*race("one", GO), *race("two", GO)))
    cluster.start(AWAY)
    cluster.run(2)

    cluster.do(AWAY, "broadcast_signal", "go", VARIABLES)
    cluster.run(30)

    assert cluster.path[-2:] == ["two-late", "process"]
