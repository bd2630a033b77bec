"""Several partitions in one test, which decides when a batch reaches the disk and when a request is carried."""

import json
from itertools import count, permutations
from math import inf

import msgspec
from flowplane_engine.core.commands.recovery import repeat_requests
from flowplane_engine.core.engine import Engine
from flowplane_engine.core.partitioning import partition_of_message
from flowplane_engine.core.state.state import State
from flowplane_engine.storage.records import RecordWriter
from flowplane_engine.storage.replay import Replay
from tests.core.scenario import NOON


def key_at(home, partitions=3, skip=0):
    """Return a correlation key that belongs to a partition."""
    keys = (f"key-{number}" for number in count())
    found = (key for key in keys if partition_of_message(key, partitions) == home)
    return next(key for index, key in enumerate(found) if index == skip)


class Partitions:
    """Each has a leader, its records, and a follower that has read them."""

    def __init__(self, *files, partitions=3, spare=0):
        self.ids = range(1, partitions + spare + 1)
        self.leaders = {it: Engine(State(it, partitions)) for it in self.ids}
        self.followers = {it: Replay(None, it, partitions) for it in self.ids}
        self.records = {it: [] for it in self.ids}
        self.now = NOON
        self._writer = RecordWriter(1)
        for file in files:
            self.do(1, "deploy", [("model.bpmn", file)])
        self.settle()

    def do(self, partition, command, *arguments, commits=True):
        engine = self.leaders[partition]
        engine.set_time(self.now)
        result = getattr(engine, command)(*arguments)
        if commits:
            self.commit(partition)
        return result

    def commit(self, partition):
        engine = self.leaders[partition]
        if events := engine.take_events():
            for record in self._writer.split(engine.state.now, events):
                self.records[partition].append(record)
                self.followers[partition].apply(record)

    def crash(self, partition):
        """Lose the open batch. A node that has loaded a snapshot takes over."""
        self.leaders[partition] = Engine.restore(self.followers[partition].engine.snapshot())

    def salvage(self, partition, kept):
        """Discard all records but these, and do what the relay then does."""
        self.records[partition] = list(kept)
        self.followers[partition] = Replay(None, partition, len(self.ids))
        for record in kept:
            self.followers[partition].apply(record)
        self.crash(partition)
        for other in set(self.ids) - {partition}:
            state = self.leaders[other].state
            self.do(partition, "confirm_delivery", other, state.received[partition], state.format)
            delivered = state.outboxes[partition].delivered
            if delivered > self.leaders[partition].state.received[other]:
                self.do(partition, "recover", other, delivered, repeat_requests(state, partition))

    def carry(self, sender, receiver, commits=True):
        """Carry all requests on the sender's disk, including those that have arrived before."""
        source = self.followers[sender].engine.state
        if receiver not in source.outboxes or sender not in self.leaders[receiver].state.outboxes:
            return
        outbox = source.outboxes[receiver]
        self.do(receiver, "confirm_delivery", sender, source.received[receiver], commits=False)
        self.do(receiver, "receive", sender, outbox.read(0, outbox.sent), commits=commits)

    def settle(self):
        """Carry until every outbox is empty, and check that only events have changed the states."""
        for partition in self.ids:
            self.commit(partition)
        while any(outbox.pending for engine in self.leaders.values() for outbox in engine.state.outboxes.values()):
            for sender, receiver in permutations(self.ids, 2):
                self.carry(sender, receiver)
            for partition, leader in self.leaders.items():
                while leader.state.holds and (leader.next_due() or inf) <= self.now:
                    self.do(partition, "process_due")
        for partition, leader in self.leaders.items():
            follower = self.followers[partition].engine
            follower.state.now = leader.state.now
            assert msgspec.msgpack.decode(follower.snapshot()) == msgspec.msgpack.decode(leader.snapshot())

    def start(self, partition, variables=None, process_id="process", **options):
        return self.do(partition, "create_instance", process_id, json.dumps(variables or {}).encode(), **options).key

    def publish(self, name, key, variables=None, ttl=0, **options):
        home = partition_of_message(key, self.leaders[1].state.message_partitions)
        self.do(home, "publish_message", name, key, json.dumps(variables or {}).encode(), ttl * 1000, **options)

    def wait(self, seconds):
        self.now += seconds * 1000
        for partition in self.ids:
            self.do(partition, "process_due")

    def jobs(self, job_type):
        """Return the instance and the variables of each job that waits."""
        return [
            (job.process_instance.key, json.loads(engine.job_variables(job)))
            for engine in self.leaders.values()
            for job in engine.state.ready_jobs.get(job_type, {}).values()
        ]

    def remote_subscriptions(self):
        return sum(len(it) for engine in self.leaders.values() for it in engine.state.remote_subscriptions.values())
