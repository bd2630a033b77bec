"""A replay compiles only the versions that it needs, and reaches the same state."""

from types import SimpleNamespace
from unittest.mock import patch

from flowplane_engine.core.engine import Engine
from flowplane_engine.core.state.state import State
from flowplane_engine.core.tables import process_versions
from flowplane_engine.storage.replay import Replay
from tests.languages.bpmn import build as b


def test_replaced_versions_are_not_compiled():
    engine, batches = Engine(State()), []
    for number, event in enumerate([b.message("a")] * 5 + [b.signal("s")] + [b.message("b")] * 5, 1):
        engine.deploy([("a.bpmn", b.process(b.start("on", event), b.service_task(f"job{number}")))])
        batches.append(SimpleNamespace(events=engine.take_events(), time=engine.state.now))

    replay = Replay(None)
    spy = patch.object(process_versions, "restore_process", wraps=process_versions.restore_process)
    with spy as restore, replay.catching_up():
        for batch in batches:
            replay.apply_batch(batch)

    assert [it.args[-1] for it in restore.call_args_list] == [1, 5, 6, 7, 11]
    assert replay.engine.snapshot() == engine.snapshot()
    assert replay.engine.state.message_starts["b"]["process"].process.version == 11
