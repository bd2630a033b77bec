"""Cells of one real node each, in one process. `Cluster.list_replacements` has all that is not real."""

import asyncio
import logging
import random
import re
import tempfile
from contextlib import ExitStack, contextmanager, nullcontext
from functools import lru_cache, wraps
from pathlib import Path
from unittest.mock import patch

from flowplane_engine.core.engine import Engine
from flowplane_engine.languages.bpmn.reader import restore_process
from flowplane_engine.node.errors import Unavailable
from flowplane_engine.node.exchange import joining
from flowplane_engine.node.gateway.command_table import load_commands
from flowplane_engine.node.gateway.commands import serve_node
from flowplane_engine.node.gateway.execution import run_on
from flowplane_engine.node.option_values import Address
from flowplane_engine.node.partitions.capacity import Capacity
from flowplane_engine.node.partitions.single import SingleNode
from flowplane_engine.node.settings import CellSettings
from flowplane_engine.node.view_host.reached_limits import ReachedLimits
from flowplane_engine.storage.disk import DataDisk
from flowplane_engine.storage.folder import DataFolder
from flowplane_engine.storage.known_states import KnownStates
from flowplane_engine.storage.layout import Layout
from flowplane_engine.storage.versions import Origin
from flowplane_engine.support.clock import EngineClock
from tests.simulation.disk import Disk, MemoryLogs
from tests.simulation.loop import PROCESS, Process, VirtualLoop
from tests.simulation.network import Network

# A command carries its name in this variable, by which it is recognized in a partition and in a log.
COMMAND_NAME = re.compile(rb'"command": ?"([^"]+)"')
CALL_SECONDS = 12
MAX_CLOCK_OFFSET = 0.02
# A short loop is enough to have steps postponed.
MAX_STEPS = 40

_NAMED_COMMANDS = (
    *("create_instance", "set_variables", "complete_job", "fail_job", "throw_error"),
    *("publish_message", "correlate_message", "start_by_message", "deliver_message", "broadcast_signal"),
)
_restore_process = lru_cache(maxsize=500)(restore_process)


def _restore_once(xml, process_id, element_ids, *arguments, **options):
    """Compiling the same models at each restart would take an eighth of a seed's time."""
    return _restore_process(xml, process_id, tuple(element_ids), *arguments, **options)


class SimulatedCapacity(Capacity):
    """Has a shortage only if a fault sets one, and writes snapshots without a fork."""

    shortage = None

    def fork(self, work, rows):
        return None


class Cell:
    """A machine with its disk, and the latest process of its node."""

    def __init__(self, cluster, layout, path):
        self.number = layout.cell
        self.layout = layout
        self.path = path
        self.disk = Disk(cluster.chance, cluster.written)
        self.cluster = cluster
        self._clock_offset = cluster.chance.uniform(-MAX_CLOCK_OFFSET, MAX_CLOCK_OFFSET) if layout.cell_size else 0

    def start(self):
        self.process = Process(self.number, self._clock_offset)
        self.cluster.processes.append(self.process)
        self.process.make_context().run(self._start_node)

    def _start_node(self):
        self.path.mkdir(exist_ok=True)
        folder = DataFolder(self.path, self.layout)
        folder.open()
        self.node = SingleNode(folder, self.disk, SimulatedCapacity(DataDisk(self.path), 0), EngineClock())
        self.node.backpressure.is_on = lambda: self.cluster.has_lagging_history
        parts = [self.node]
        if self.layout.cell_size:
            addresses = tuple(Address("127.0.0.1", cell) for cell in self.cluster.cells)
            settings = CellSettings(addresses, "secret")
            parts.append(joining.CellExchange(self.node, settings, Origin(), KnownStates(folder)))
        self.commands = serve_node(self.node)
        self.limits = ReachedLimits(self.node)
        self.tasks = [asyncio.create_task(part.run()) for part in parts]

    def kill(self):
        self.check_running()
        self.process.is_frozen = True
        self.process.is_dead = True
        self.cluster.network.reset(self.number)

    def check_running(self):
        """Raise what has ended the node."""
        for task in self.tasks:
            if task.done():
                task.result()

    async def run(self, function, *arguments):
        """Await a function in the node's process, for as long as a client would. Raises `Unavailable` after that."""
        if self.process.is_dead:
            raise Unavailable("The connection was refused.")

        async def call():
            return await function(*arguments)

        task = asyncio.create_task(call(), context=self.process.make_context())
        try:
            await asyncio.wait([task], timeout=CALL_SECONDS)
        finally:
            is_late = task.cancel()
        if is_late:
            task.add_done_callback(lambda _: task.cancelled() or task.exception())
            raise Unavailable("The call has timed out.")
        return task.result()

    async def call(self, name, request):
        return await self.run(self.commands.run, load_commands()[name], request)

    async def call_partition(self, partition, name, request):
        """Run a command on one of the cell's own partitions, wherever its home would be."""
        return await self.run(run_on, self.node.replicas[partition].partition, load_commands()[name], request)


class Cluster(logging.Handler):
    """The cells, and what the judge needs to know of them.

    Attributes:
        executed_at: when a partition ran each named command. It may have been lost before it was on disk.
        outages: for each fault, its cell and when it began and ended.
        story: the faults and the nodes' log lines.
    """

    def __init__(self, seed, folder, cells, cell_size):
        super().__init__()
        self.loop = VirtualLoop()
        self.chance = random.Random(f"machines {seed}")
        self.network = Network(self.chance)
        self.written = []
        self.processes = []
        self.executed_at = {}
        self.outages = []
        self.story = []
        self.has_lagging_history = False
        self.cells = {}
        for cell in range(1, cells + 1):
            layout = Layout(cells * cell_size, cell=cell, cell_size=cell_size if cells > 1 else 0)
            self.cells[cell] = Cell(self, layout, folder / str(cell))
        self.layout = self.cells[1].layout

    def note(self, text):
        self.story.append(f"{self.loop.time():8.3f}  {text}")

    def find_job(self, job_type):
        """Return the key of a ready job, or one that no job has."""
        states = [state for cell in self.cells.values() for state in cell.node.list_states()]
        return next((key for state in states for key in state.ready_jobs.get(job_type, ())), 1)

    def emit(self, record):
        line = f"cell {PROCESS.get().cell}: {record.getMessage()}"
        self.note(line)
        if record.levelno >= logging.ERROR:
            self.loop.failures.append(line)

    async def start(self):
        for cell in self.cells.values():
            cell.start()
        await asyncio.sleep(1)

    @contextmanager
    def noting_commands(self):
        """Fill `executed_at`. A handler looks up its command by name, so the compiled engine sees these too."""
        originals = {name: getattr(Engine, name) for name in _NAMED_COMMANDS}
        for name, command in originals.items():
            setattr(Engine, name, self._wrap_command(command))
        try:
            yield
        finally:
            for name, command in originals.items():
                setattr(Engine, name, command)

    def _wrap_command(self, command):
        @wraps(command)
        def run_and_note(engine, *arguments, **options):
            result = command(engine, *arguments, **options)
            for value in (*arguments, *options.values()):
                if isinstance(value, bytes) and (name := COMMAND_NAME.search(value)):
                    # Commands that an outage has held up run at one virtual time, and the twin needs their order.
                    latest = max(self.executed_at.values(), default=0)
                    self.executed_at[name[1].decode()] = max(self.loop.time(), latest + 1e-6)
            return result

        return run_and_note

    def list_replacements(self):
        loop = self.loop
        return {
            "time.monotonic": loop.time,
            "flowplane_engine.node.partitions.group_commit.monotonic": loop.time,
            "time.time_ns": loop.read_wall_ns,
            "time.clock_gettime_ns": lambda _: int(loop.time() * 1e9),
            "secrets.randbits": self.chance.getrandbits,
            "secrets.randbelow": self.chance.randrange,
            "os.fsync": lambda _: None,
            "asyncio.start_server": self.network.start_server,
            "asyncio.open_connection": self.network.open_connection,
            "flowplane_engine.core.tables.process_versions.restore_process": _restore_once,
            # Calls that look for a leader fifty times a second would take a fifth.
            "flowplane_engine.node.gateway.leaders._PAUSE_SECONDS": 0.15,
            "flowplane_engine.core.execution.execution.MAX_STEPS": MAX_STEPS,
            "flowplane_engine.support.idling.monotonic": loop.time,
            "flowplane_engine.node.partitions.single.PrivateLogs": MemoryLogs,
            "flowplane_engine.node.partitions.single.loading": nullcontext,
            "flowplane_engine.node.exchange.joining.make_link_identity": lambda *_: "",
            "flowplane_engine.node.cells.links.make_tls_context": lambda _: None,
            "flowplane_engine.node.cells.links._make_server_context": lambda _: None,
        }


def simulate(scenario, seed=0, cells=2, cell_size=1):
    """Start a cluster, and return the result of the coroutine function `scenario`, which gets that cluster."""
    with tempfile.TemporaryDirectory() as folder, ExitStack() as stack:
        cluster = Cluster(seed, Path(folder), cells, cell_size)
        for name, replacement in cluster.list_replacements().items():
            stack.enter_context(patch(name, replacement))
        stack.enter_context(cluster.noting_commands())
        stack.enter_context(_logging_to(cluster))
        try:
            cluster.loop.run_until_complete(cluster.start())
            return cluster.loop.run_until_complete(scenario(cluster))
        except Exception as error:
            error.add_note("\n".join(cluster.story))
            raise
        finally:
            for process in cluster.processes:
                cluster.loop.thaw(process)
            cluster.loop.run_until_complete(cluster.loop.cancel_others())


@contextmanager
def _logging_to(handler):
    logger = logging.getLogger("flowplane_engine")
    with patch.object(logger, "handlers", [handler]), patch.object(logger, "propagate", False):
        yield
