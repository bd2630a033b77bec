"""A simulated business: its processes, who serves them, and when instances start."""

from __future__ import annotations

from collections.abc import Callable, Iterable
from functools import partial
from itertools import product
from random import Random
from typing import Final

import msgspec

from tools.bench.engine_inside.stall_cases import models
from tools.bench.engine_inside.stall_cases.case import Reason, Stall
from tools.bench.engine_inside.stall_cases.durations import Durations, draw_between, log_normal
from tools.bench.engine_inside.stall_cases.faults import Fault
from tools.bench.engine_inside.stall_cases.models import Fragment
from tools.bench.engine_inside.stall_cases.partners import Partner
from tools.bench.engine_inside.stall_cases.people import Team
from tools.bench.engine_inside.stall_cases.simulation import Simulation
from tools.bench.engine_inside.stall_cases.times import DAY, HOUR, MINUTE, SECOND, WEEK, Office
from tools.bench.engine_inside.stall_cases.workers import Pool

# Names are drawn at random, so that they tell a finder nothing.
VERBS: Final = ("check", "send", "book", "review", "settle", "prepare", "confirm", "record", "approve", "update")
NOUNS: Final = ("order", "invoice", "claim", "payment", "parcel", "contract", "refund", "account", "quote", "ticket")


class Business:
    """A history of `past_ms`, then `recent_ms` in which a fault may be at work, from the `onset` until `now`.

    Healthy cases have the same two parts, so that their lengths tell a finder nothing.
    """

    def __init__(self, rng: Random, past_ms: int, recent_ms: int, office: Office | None = None, now: int = 0) -> None:
        self.rng = rng
        self.office = office or Office.draw(rng)
        self.now = now or self.office.monday + rng.randrange(WEEK)
        self.recent_ms = recent_ms
        self.onset = self.now - recent_ms
        self.start = self.onset - past_ms
        self.simulation = Simulation(rng, self.start, self.now)
        # False where timers are paused: the family must know every timer that can become due.
        self.allows_timers = True
        self._names = rng.sample([f"{verb}-{noun}" for verb, noun in product(VERBS, NOUNS)], 60)

    @classmethod
    def draw(cls, rng: Random, least_recent_ms: int = 0) -> Business:
        """Return a business with a history between an hour and weeks."""
        least = max(least_recent_ms, 25 * MINUTE)
        recent_ms = draw_between(rng, least, max(3 * least, rng.choice((HOUR, 4 * DAY, 4 * DAY))))
        return cls(rng, int(recent_ms * rng.uniform(1.5, 6)), recent_ms)

    def draw_name(self) -> str:
        """Return a name that is unique in this case."""
        return self._names.pop()

    def draw_durations(self) -> Durations:
        """Return durations that are all well below the age of a fault."""
        limit = self.recent_ms // 6
        return Durations(self.rng, draw_between(self.rng, self.rng.choice((100, limit // 5)), limit))

    def draw_quick_durations(self) -> Durations:
        """Return the durations of an ordinary service."""
        longest_ms = draw_between(self.rng, 30, min(self.recent_ms // 100, MINUTE))
        return Durations(self.rng, longest_ms, log_normal(self.rng.uniform(0.2, 0.8)))

    # Steps ------------------------------------------------------------------------------------------------------------

    def add_pool(self, durations: Durations | None = None) -> Pool:
        """Return a job type that has no workers yet."""
        return Pool(self.simulation, self.draw_name(), durations or self.draw_quick_durations())

    def add_task(self, pool: Pool, element_id: str = "", *, is_multi_instance: bool = False) -> Fragment:
        """Return a service task of this pool."""
        element_id = element_id or self.draw_name()
        self.simulation.job_listeners[element_id] = pool.notice
        return models.service_task(element_id, pool.job_type, is_multi_instance=is_multi_instance)

    def add_served_task(self, durations: Durations | None = None, incident_share: float = 0) -> Fragment:
        """Return a service task whose workers are always there."""
        pool = self.add_pool(durations)
        pool.incident_share = incident_share
        pool.stay(self.start)
        return self.add_task(pool)

    def add_user_task(self, team: Team) -> Fragment:
        """Return a user task of this team."""
        task = models.user_task(self.draw_name())
        self.simulation.job_listeners[task.first] = team.notice
        return task

    def add_partner(self, durations: Durations) -> Partner:
        """Return a sender of messages."""
        ttl_ms = self.rng.choice((0, MINUTE, self.recent_ms // 8, HOUR, DAY))
        return Partner(self.simulation, self.draw_name(), durations, ttl_ms)

    def add_message_wait(self, partner: Partner, *, is_activity: bool = False) -> Fragment:
        """Return an element that waits for this partner."""
        element_id = self.draw_name()
        self.simulation.subscription_listeners[element_id] = partner.notice
        if is_activity or self.rng.random() < 0.5:
            return models.receive_task(element_id, partner.name)
        return models.message_event(element_id, partner.name)

    def inject(self, reason: Reason, subject: str, *, is_rare: bool = False, blocks_element: bool = False) -> Fault:
        """Return a fault that begins at the onset. A rare one hits a few tokens while the others pass."""
        fault = Fault(Stall(reason, subject), self.onset, blocks_element=blocks_element)
        if is_rare:
            fault.first, fault.share = self.rng.randint(1, 3), self.rng.choice((0, 0, 0.1))
        self.simulation.faults.append(fault)
        return fault

    # Processes --------------------------------------------------------------------------------------------------------

    def surround(self, step: Fragment) -> Fragment:
        """Put a step into a random structure, in which tokens reach it quickly."""
        rng = self.rng
        match rng.randrange(9):
            case 0:
                step = models.subprocess(self.draw_name(), step)
            case 1:
                step = models.call(self.draw_name(), self.draw_name(), step)
            case 2:
                step = models.parallel(self.draw_name(), step, self.add_served_task())
            case 3:
                step = models.with_timer(models.subprocess(self.draw_name(), step), 180 * DAY)
            case 4:
                step = models.with_message(models.subprocess(self.draw_name(), step), self.draw_name())
        before = [self.add_served_task()] if rng.random() < 0.4 else []
        after = [self.add_served_task()] if rng.random() < 0.25 else []
        return models.chain(*before, step, *after)

    def deploy(self, body: Fragment, time: int = 0, process_id: str = "", start: Fragment | None = None) -> str:
        """Deploy a process or a new version, by default at the start, and return its id."""
        process_id = process_id or self.draw_name()
        resources = [(f"{process_id}.bpmn", models.write_file(process_id, body, start))]
        self.simulation.at(time or self.start, partial(self.simulation.engine.deploy, resources))
        return process_id

    def draw_arrivals(self, count: int = 0, since: int = 0) -> list[int]:
        """Return when instances start: evenly, or mostly in office hours, and some of them in bursts."""
        rng, since = self.rng, since or self.start
        count = count or draw_between(rng, 60, 190)
        night_share = rng.choice((1, 0.2, 0.03)) if self.now - since > WEEK else 1
        burst_share = rng.choice((0, 0, 0.3))
        times: list[int] = []
        while len(times) < count:
            time = rng.randint(since + 1, self.now)
            if times and rng.random() < burst_share:
                times.append(times[-1] + rng.randint(1, 5 * SECOND))
            elif self.office.is_open(time) or rng.random() < night_share:
                times.append(time)
        return times

    def draw_onset_arrivals(self) -> list[int]:
        """Return arrivals soon after the onset. They make sure that a fault has victims for most of its time."""
        return [self.onset + self.rng.randint(1, self.recent_ms // part) for part in (50, 8, 5)]

    def start_instances(
        self, process_id: str, times: Iterable[int], on_start: Callable[[str], None] | None = None
    ) -> None:
        """Start an instance at each time. `on_start` gets its correlation key."""
        for time in times:
            self.simulation.at(time, partial(self._start_instance, process_id, on_start))

    def add_process(self, step: Fragment, extra_arrivals: Iterable[int] = (), count: int = 0) -> str:
        """Run a process around this step for the whole history, and return its id."""
        process_id = self.deploy(self.surround(step))
        self.start_instances(process_id, [*self.draw_arrivals(count), *self.draw_onset_arrivals(), *extra_arrivals])
        return process_id

    def add_background(self) -> None:
        """Add healthy processes, some of them with open incidents."""
        for _ in range(self.rng.choice((0, 1, 1, 2))):
            body = models.chain(*(self._draw_background_step() for _ in range(self.rng.randint(1, 2))))
            self.start_instances(self.deploy(body), self.draw_arrivals(self.rng.randint(22, 40)))

    def _draw_background_step(self) -> Fragment:
        rng, history_ms = self.rng, self.now - self.start
        shape = log_normal(rng.uniform(0.2, 0.7))
        durations = Durations(rng, draw_between(rng, history_ms / 300, history_ms / 10), shape)
        match rng.randrange(5):
            case 0 if self.allows_timers:
                return models.timer(self.draw_name(), draw_between(rng, MINUTE, history_ms))
            case 1:
                partner = self.add_partner(durations)
                partner.duplicate_share = rng.choice((0, 0.2))
                return self.add_message_wait(partner)
            case 2 if history_ms > 3 * WEEK:
                return self.add_user_task(Team(self.simulation, Durations(rng, 6 * HOUR, shape), self.office))
            case 2:
                return self.add_user_task(Team(self.simulation, durations, None))
        return self.add_served_task(incident_share=rng.choice((0, 0.1)))

    def draw_key(self) -> str:
        """Return a new correlation key."""
        return f"{self.rng.getrandbits(40):010x}"

    def _start_instance(self, process_id: str, on_start: Callable[[str], None] | None) -> None:
        key = self.draw_key()
        variables = {"id": key, "items": list(range(self.rng.randint(1, 4)))}
        self.simulation.engine.create_instance(process_id, msgspec.json.encode(variables))
        if on_start:
            on_start(key)
