"""What a run has written to its logs."""

from collections import defaultdict
from dataclasses import dataclass, field

from flowplane_engine.core.records import events
from flowplane_engine.storage.records import RecordReader
from tests.simulation.cluster import COMMAND_NAME
from tests.simulation.loop import EPOCH_SECONDS


@dataclass(eq=False)
class Instance:
    """An instance with all that it has called. `path` has the entered elements and the received commands."""

    partition: int
    path: list = field(default_factory=list)
    deadlines: list = field(default_factory=list)
    entered_at: dict = field(default_factory=dict)


@dataclass
class Activation:
    """The times are those of the batches, which a slow disk delays. A rate limit counts the job at `counted_at`."""

    partition: int
    began_at: float
    ended_at: float
    counted_at: float


class History:
    """`instances` are by case, and `stored` has the names of the commands that reached a disk."""

    def __init__(self, written):
        self.instances = defaultdict(list)
        self.activations = []
        self.stored = set()
        # When the first partition has paused and resumed a process, and how much later each partition did.
        self.pause_times = []
        self.pause_delays = defaultdict(list)
        self._element_ids = {}
        self._owners = {}
        self._job_of = {}
        self._active = {}
        for _, partition, record in written:
            self.stored.update(name.decode() for name in COMMAND_NAME.findall(record))
            batch = RecordReader().read(record)
            for event in batch.events:
                self._follow_instances(partition, _to_seconds(batch.time), event)
                self._follow_jobs(partition, _to_seconds(batch.time), event)

    def _follow_instances(self, partition, time, event):
        match event:
            case events.ProcessDeployed():
                self._element_ids[event.key] = event.element_ids
            case events.InstanceStarted():
                instance = self._owners[event.parent_key][0] if event.parent_key else Instance(partition)
                self._owners[event.key] = instance, self._element_ids[event.process_key]
            case events.ElementEntered():
                instance, element_ids = self._owners[event.key] = self._owners[event.parent_key]
                instance.path.append(element_ids[event.element])
                instance.entered_at[element_ids[event.element]] = time
            case events.ControlsChanged(controls) if controls.pauses:
                (pause,) = controls.pauses
                self.pause_delays[partition].append(time - _to_seconds(pause.ended_at or pause.began_at))
                if partition == 1:
                    self.pause_times.append(_to_seconds(pause.ended_at or pause.began_at))
            case events.TimerStarted():
                self._owners[event.owner_key][0].deadlines.append(_to_seconds(event.due))
            case events.VariablesSet() if found := COMMAND_NAME.search(event.variables):
                instance = self._owners[event.key][0]
                name = found[1].decode()
                of_case = self.instances[name.partition("/")[0]]
                if instance not in of_case:
                    of_case.append(instance)
                instance.path.append(name)

    def _follow_jobs(self, partition, time, event):
        match event:
            case events.JobCreated():
                self._job_of[event.owner_key] = event.key
            case events.JobActivated():
                self._active[event.key] = Activation(partition, time, _to_seconds(event.deadline), time)
                self.activations.append(self._active[event.key])
            case events.ShareUsed():
                for counted in self.activations[-event.count :]:
                    counted.counted_at = _to_seconds(event.time)
            case events.ElementLeft() | events.WaitEnded() | events.JobReleased():
                if activation := self._active.pop(self._job_of.get(event.key, event.key), None):
                    activation.ended_at = min(activation.ended_at, time)


def _to_seconds(milliseconds):
    return milliseconds / 1000 - EPOCH_SECONDS
