"""An event loop in virtual time, whose callbacks belong to simulated processes that can be frozen."""

import asyncio
import contextvars
from collections import deque
from dataclasses import dataclass, field
from heapq import heappop, heappush
from itertools import count

EPOCH_SECONDS = 1_800_000_000
# Real code may spin until a clock has moved, so each callback takes a little time.
CALLBACK_SECONDS = 1e-6
MAX_CALLBACKS = 3_000_000


@dataclass(eq=False)
class Process:
    """One run of a node. A killed process stays frozen, so that none of its cleanup runs."""

    cell: int = 0
    clock_offset: float = 0.0
    is_frozen: bool = False
    is_dead: bool = False
    held: list = field(default_factory=list)

    def make_context(self):
        context = contextvars.Context()
        context.run(PROCESS.set, self)
        return context


OUTSIDE = Process()
PROCESS = contextvars.ContextVar("process", default=OUTSIDE)


@dataclass(slots=True)
class Callback:
    function: object
    arguments: tuple
    context: contextvars.Context

    def cancel(self):
        self.function = None


class VirtualLoop(asyncio.AbstractEventLoop):
    """Jumps to the next timer whenever nothing is ready. `failures` has what asyncio would have logged."""

    def __init__(self):
        self.failures = []
        self._now = 0.0
        self._ready = deque()
        self._timers = []
        self._order = count()
        self._tasks = {}

    def time(self):
        return self._now

    def read_wall_ns(self):
        return EPOCH_SECONDS * 10**9 + int((self._now + PROCESS.get().clock_offset) * 1e9)

    def get_debug(self):
        return False

    def is_running(self):
        return True

    def call_exception_handler(self, context):
        self.failures.append(f"{context['message']}: {context.get('exception')!r}")

    def create_future(self):
        return asyncio.Future(loop=self)

    def create_task(self, work, **options):
        task = asyncio.Task(work, loop=self, **options)
        self._tasks[task] = None
        task.add_done_callback(self._tasks.pop)
        return task

    def call_soon(self, function, *arguments, context=None):
        callback = Callback(function, arguments, contextvars.copy_context() if context is None else context)
        self._ready.append(callback)
        return callback

    def call_at(self, when, function, *arguments, context=None):
        callback = Callback(function, arguments, contextvars.copy_context() if context is None else context)
        heappush(self._timers, (when, next(self._order), callback))
        return callback

    def call_later(self, delay, function, *arguments, context=None):
        return self.call_at(self._now + delay, function, *arguments, context=context)

    def run_in_executor(self, _, function, *arguments):
        future = self.create_future()
        future.set_result(function(*arguments))
        return future

    def thaw(self, process):
        process.is_frozen = False
        self._ready.extend(process.held)
        process.held.clear()

    def run_until_complete(self, work):
        asyncio._set_running_loop(self)
        try:
            task = self.create_task(work)
            for _ in range(MAX_CALLBACKS):
                if task.done():
                    return task.result()
                self._run_next()
            raise AssertionError(f"The simulation spins at {self._now:.3f} s.")
        finally:
            asyncio._set_running_loop(None)

    async def cancel_others(self):
        """End all other tasks. Their processes must not be frozen."""
        while others := [task for task in self._tasks if task is not asyncio.current_task() and not task.done()]:
            for task in others:
                task.cancel()
            await asyncio.sleep(0)

    def _run_next(self):
        if self._timers and (not self._ready or self._timers[0][0] <= self._now):
            when, _, due = heappop(self._timers)
            self._now = max(self._now, when)
            self._ready.append(due)
        callback = self._ready.popleft()
        if callback.function is None:
            return
        process = callback.context.get(PROCESS, OUTSIDE)
        if process.is_frozen:
            process.held.append(callback)
        else:
            self._now += CALLBACK_SECONDS
            callback.context.run(callback.function, *callback.arguments)


async def sleep_until(moment):
    await asyncio.sleep(max(moment - asyncio.get_running_loop().time(), 0))
