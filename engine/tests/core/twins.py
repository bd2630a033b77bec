"""A scenario that compares its engine with two that page their state out."""

from flowplane_engine.core.commands.recovery import repeat_requests
from flowplane_engine.core.engine import CommandRejected, Engine
from flowplane_engine.core.state import listings
from flowplane_engine.core.state.snapshot import load_state
from tests.core.paging import page_out, read_rows
from tests.core.scenario import Scenario


class Twins(Scenario):
    """Repeats each command on a leader that pages, and each event on a follower that does."""

    def __init__(self, stores, random, *files):
        self.stores, self.random = stores, random
        self.twin, self.follower = stores.attach(Engine()), stores.attach(Engine())
        super().__init__(*files, checks_each_command=False)

    def do(self, command, *arguments, **options):
        self.twin.state.now, start = self.engine.state.now, len(self.log)
        refusal = None
        try:
            getattr(self.twin, command.__name__)(*arguments, **options)
        except CommandRejected as rejection:
            refusal = rejection.message
        try:
            return super().do(command, *arguments, **options)
        except CommandRejected as rejection:
            assert refusal == rejection.message  # noqa: PT017
            raise
        finally:
            assert self.twin.take_events() == self.log[start:]
            self.follower.apply_all(self.log[start:])
            page_out(self.twin.state, self.random)
            page_out(self.follower.state)

    def restore_from_snapshot(self):
        """Each loads the other's snapshot."""
        self.twin.state.now = self.engine.state.now
        own, other = self.engine.snapshot(), self.twin.snapshot()
        self.engine, self.twin = Engine.restore(other), Engine(load_state(own, self.stores.prepare))

    def check(self):
        expected = describe(self.engine)
        assert describe(self.twin) == describe(self.follower) == expected
        assert describe(Engine(load_state(self.twin.snapshot(), self.stores.prepare))) == expected


def describe(engine):
    state = engine.state
    return {
        **read_rows(engine),
        "counts": (listings.count_instances(state), listings.count_waits([state]), state.count_elements()),
        "ready": {name: queue.total for name, queue in state.ready_jobs.items()},
        "tasks": sorted((it.key, it.process_instance.variables) for it in listings.list_user_tasks(state)),
        "instance keys": {it: listings.list_instance_keys(state, it, 0, state.last_key) for it in state.latest},
        "message keys": [listings.list_message_keys(state, "paid", it, 0, state.last_key) for it in (None, "1")],
        "unreceived": (state.messages.unreceived_bytes, state.messages.unreceived_by_name),
        "repeated": [sorted(map(repr, repeat_requests(state, other))) for other in state.outboxes],
    }
