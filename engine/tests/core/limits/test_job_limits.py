"""Job limits hold across partitions. The workers in these tests do their own counting, on a simulated clock."""

from collections import Counter
from itertools import permutations
from random import Random

import pytest
from flowplane_engine.core.engine import CommandRejected, Engine
from flowplane_engine.core.partitioning import partition_of_key
from flowplane_engine.core.records.requests import NO_JOBS, JobAmount
from tests.core.job_models import model_with
from tests.core.paging import Stores
from tests.core.partitions import Partitions
from tests.core.scenario import Scenario
from tests.core.twins import Twins
from tests.seeds import seeds

MODEL = model_with("=if rank = null then 0 else rank")
HOUR_MS = 3_600_000


class Workers(Partitions):
    """Partitions with workers that take every job that they can get."""

    def __init__(self, limit, **options):
        super().__init__(MODEL, **options)
        self.held = {}
        self.started = []
        self.set_limit(limit)

    def set_limit(self, limit):
        self.do(1, "set_job_limit", "pay", limit)
        self.agree()

    def agree(self):
        for _ in range(50):
            self.settle()
            if not sum(self.do(partition, "settle_job_limits") for partition in self.ids):
                return
        raise AssertionError("The partitions keep sending requests.")

    def fill(self, count, *partitions):
        for partition in partitions * count:
            self.start(partition)

    def take(self, partition, count=1000):
        jobs = self.do(partition, "activate_jobs", "pay", count, HOUR_MS)
        self.do(partition, "settle_job_limits")
        self.held |= {job.key: self.now for job in jobs}
        self.started += [(self.now, partition)] * len(jobs)
        return jobs

    def take_all(self):
        self.agree()
        return [job for partition in self.ids for job in self.take(partition)]

    def finish(self, key):
        del self.held[key]
        self.do(partition_of_key(key), "complete_job", key)

    def check(self, limit):
        assert len(self.held) <= (limit.concurrent or len(self.held))
        if limit.per_period and len(self.started) > limit.per_period:
            assert self.started[-1][0] - self.started[-1 - limit.per_period][0] >= limit.period_ms

    def work(self, seconds, job_ms, limit, step_ms=20):
        """Each request takes one step."""
        for _ in range(seconds * 1000 // step_ms):
            self.now += step_ms
            for key in [key for key, since in self.held.items() if since + job_ms <= self.now]:
                self.finish(key)
            for partition in self.ids:
                self.take(partition)
                self.check(limit)
            for sender, receiver in permutations(self.ids, 2):
                self.carry(sender, receiver)


@pytest.mark.parametrize("seed", seeds(30))
def test_no_order_of_requests_and_crashes_exceeds_a_limit_or_loses_a_share(seed):
    random = Random(seed)
    limit = random.choice([JobAmount(1), JobAmount(2), JobAmount(7), JobAmount(0, 2), JobAmount(0, 9), JobAmount(4, 5)])
    cluster = Workers(limit)
    for _ in range(800):
        partition, other = random.sample(cluster.ids, 2)
        cluster.now += random.randrange(30)
        chance = random.random()
        if chance < 0.12:
            cluster.start(partition, {"rank": random.choice([0, 0, 0, 5])})
        elif chance < 0.4:
            cluster.take(partition, random.randint(1, 5))
        elif chance < 0.5 and cluster.held:
            cluster.finish(random.choice(list(cluster.held)))
        elif chance > 0.99:
            cluster.crash(partition)
        else:
            cluster.carry(partition, other, commits=random.random() < 0.7)
        cluster.check(limit)
    for key, _ in cluster.jobs("pay"):
        cluster.do(partition_of_key(key), "cancel_instance", key)
    for key in list(cluster.held):
        cluster.finish(key)
    cluster.wait(1)
    cluster.fill(10, 3)
    for _ in range(5):
        cluster.take_all()
        cluster.now += 200
    assert len(cluster.held) == (limit.concurrent or limit.per_period)


@pytest.mark.parametrize("busy", [(2,), (1, 2, 3)], ids=["one partition", "all"])
@pytest.mark.parametrize(
    ("limit", "per_second"),
    [(JobAmount(1), 2), (JobAmount(10), 20), (JobAmount(0, 1), 1), (JobAmount(0, 20), 20), (JobAmount(4, 9), 8)],
)
def test_waiting_work_uses_the_limit_and_no_partition_starves(limit, per_second, busy):
    cluster = Workers(limit)
    cluster.fill(per_second * 12, *busy)
    cluster.work(12, 500, limit)
    assert len(cluster.started) >= 0.9 * 12 * per_second
    served = Counter(partition for _, partition in cluster.started)
    assert min(served[partition] for partition in busy) >= len(cluster.started) / 6


@pytest.mark.parametrize("busy", [(2,), (1, 2, 3)], ids=["one partition", "all"])
@pytest.mark.parametrize(("concurrent", "per_minute"), [(0, 1), (0, 30), (2, 10)])
def test_a_limit_by_the_minute_is_kept_and_used(concurrent, per_minute, busy):
    limit = JobAmount(concurrent, per_minute, 60_000)
    cluster = Workers(limit)
    cluster.fill(per_minute * 4, *busy)

    cluster.work(240, 500, limit, step_ms=500)

    assert len(cluster.started) >= 0.9 * 4 * per_minute
    assert {partition for _, partition in cluster.started} == set(busy)


@pytest.mark.parametrize(("concurrent", "expected"), [(0, 6), (2, 2)])
def test_a_paused_type_gives_no_jobs_on_any_partition_until_it_is_resumed(concurrent, expected):
    cluster = Workers(JobAmount(concurrent, is_paused=True))
    cluster.fill(2, 1, 2, 3)
    cluster.crash(2)
    assert not cluster.take_all()

    cluster.set_limit(JobAmount(concurrent))

    assert len(cluster.take_all()) == expected


@pytest.mark.parametrize("limit", [JobAmount(is_paused=True), JobAmount(0, 5, 60_000)])
def test_pauses_and_minutes_wait_for_the_upgrade(limit):
    with pytest.raises(CommandRejected, match=r"need release 1\.9\.0"):
        Engine().set_job_limit("pay", limit, 6)


def test_the_others_alternate_with_what_long_jobs_leave():
    cluster = Workers(JobAmount(3))
    cluster.fill(2, 1)
    assert len(cluster.take_all()) == 2
    cluster.held.clear()
    cluster.fill(30, 2, 3)
    cluster.work(8, 500, JobAmount(1))
    assert {partition for _, partition in cluster.started[4:]} == {2, 3}


def test_an_urgent_job_on_another_partition_gets_the_next_free_place():
    cluster = Workers(JobAmount(1))
    cluster.fill(5, 1, 2)
    (first,) = cluster.take_all()
    cluster.start(3, {"rank": 9})
    assert cluster.take_all() == []
    cluster.finish(first.key)
    assert [job.priority for job in cluster.take_all()] == [9]


def test_a_new_or_lower_limit_counts_the_jobs_that_workers_have():
    cluster = Workers(JobAmount(1))
    cluster.set_limit(NO_JOBS)
    cluster.fill(5, 2)
    jobs = cluster.take_all()
    cluster.fill(5, 1, 3)
    for count in (5, 4, 3):
        cluster.set_limit(JobAmount(count))
        assert cluster.take_all() == []
        cluster.finish(jobs.pop().key)
    assert len(cluster.take_all()) == 1
    cluster.set_limit(NO_JOBS)
    assert len(cluster.take_all()) == 9


def test_work_below_the_limit_sends_no_request():
    cluster = Workers(JobAmount(30, 300))
    before = [it.sent_requests for it in cluster.leaders.values()]
    cluster.fill(5, 1, 2, 3)
    cluster.work(1, 100, JobAmount(30, 300))
    assert len(cluster.started) == 15
    assert [it.sent_requests for it in cluster.leaders.values()] == before


def test_an_added_partition_gets_the_limit():
    cluster = Workers(JobAmount(2), spare=1)
    cluster.do(1, "add_partition")
    cluster.agree()
    cluster.fill(5, 4)
    assert len(cluster.take_all()) == 2


@pytest.mark.parametrize("salvaged", [1, 2])
def test_the_shares_add_up_again_after_a_partition_has_lost_records(salvaged):
    cluster = Workers(JobAmount(6))
    kept = list(cluster.records[salvaged])
    cluster.fill(20, 3)
    cluster.agree()
    cluster.salvage(salvaged, kept)
    cluster.fill(20, 1, 2)
    assert len(cluster.take_all()) == 6


@pytest.mark.parametrize("salvaged", [1, 2])
@pytest.mark.parametrize(("before", "after"), list(permutations([0, 2, 7], 2)))
def test_the_limit_that_people_see_holds_after_a_salvage_has_discarded_its_change(salvaged, before, after):
    cluster = Workers(JobAmount(1))
    cluster.set_limit(JobAmount(before))
    kept = list(cluster.records[salvaged])
    cluster.set_limit(JobAmount(after))
    cluster.salvage(salvaged, kept)
    cluster.fill(5, 2, 3)
    shown = before if salvaged == 1 else after
    assert len(cluster.take_all() + cluster.take_all()) == (shown or 10)


def test_a_worker_that_chooses_its_jobs_stays_within_the_limit():
    scenario = Scenario(MODEL)
    scenario.do(scenario.engine.set_job_limit, "pay", JobAmount(1))
    scenario.start()
    scenario.start()
    first, second = scenario.all_jobs()
    assert scenario.do(scenario.engine.activate_jobs, "pay", 1, HOUR_MS, "worker", [second.key]) == [second]
    assert scenario.do(scenario.engine.activate_jobs, "pay", 1, HOUR_MS, "worker", [first.key]) == []


def test_a_share_leaves_unwanted_jobs_for_a_worker_that_chooses_and_returns_if_the_worker_stays_away():
    cluster = Workers(JobAmount(1))
    cluster.start(2, {"rank": 9})
    cluster.fill(2, 3)
    keys = [job.key for job in cluster.leaders[3].state.ready_jobs["pay"].list_first(2)]

    def choose():
        cluster.agree()
        return cluster.do(3, "activate_jobs", "pay", 1, HOUR_MS, "worker", keys)

    assert choose() == []
    cluster.wait(60)
    (job,) = choose()
    cluster.do(3, "complete_job", job.key)
    cluster.wait(2)
    assert choose() == []
    cluster.agree()
    assert cluster.take(2) == []
    assert cluster.leaders[3].next_due() == cluster.now + 90_000
    cluster.wait(90)
    assert [job.priority for job in cluster.take_all()] == [9]


def test_every_end_of_an_activation_frees_its_place_also_on_disk(tmp_path):
    with Stores(tmp_path) as stores:
        scenario = Twins(stores, None, MODEL)
        for _ in range(9):
            scenario.start()
        (job,) = scenario.take("pay")
        scenario.do(scenario.engine.set_job_limit, "pay", JobAmount(1))
        scenario.restore_from_snapshot()
        engine = scenario.engine
        for end in (
            lambda it: scenario.do(engine.complete_job, it.key),
            lambda it: scenario.do(engine.fail_job, it.key, 1, 5000),
            lambda it: scenario.do(engine.throw_error, it.key, "unknown"),
            lambda it: scenario.do(engine.cancel_instance, it.process_instance.key),
            lambda _: scenario.wait(60),
        ):
            assert scenario.take("pay", 9) == []
            end(job)
            (job,) = scenario.take("pay", 9)


def test_the_engine_wakes_up_when_the_rate_allows_the_next_job_even_if_its_clock_jumped_back():
    scenario = Scenario(MODEL)
    engine = scenario.engine
    scenario.do(engine.set_job_limit, "pay", JobAmount(0, 1))
    scenario.start()
    scenario.start()
    assert len(scenario.take("pay", 2)) == 1
    scenario.do(engine.set_time, engine.state.now - HOUR_MS)
    scenario.wait(0.75)
    assert scenario.take("pay") == []
    assert engine.next_due() == engine.state.now + 250
    scenario.wait(0.25)
    assert len(scenario.take("pay")) == 1


def test_limits_are_bounded_and_wait_for_the_last_node_of_an_upgrade():
    engine = Engine()
    with pytest.raises(CommandRejected, match=r"need release 1\.8\.0"):
        engine.set_job_limit("pay", JobAmount(1), 5)
    for number in range(100):
        engine.set_job_limit(str(number), JobAmount(1))
    with pytest.raises(CommandRejected, match="At most 100"):
        engine.set_job_limit("pay", JobAmount(1))
