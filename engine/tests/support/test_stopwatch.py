"""The stopwatch leaves out the time without a CPU, and seldom reads the CPU clock."""

import time

import pytest
from flowplane_engine.support.durations import IdleReading, Stopwatch


class Clocks:
    now = 100.0
    cpu = 3.0
    cpu_readings = 0

    def work(self, seconds):
        self.now += seconds
        self.cpu += seconds

    def read_cpu(self):
        self.cpu_readings += 1
        return self.cpu


@pytest.fixture
def clocks(monkeypatch):
    clocks = Clocks()
    monkeypatch.setattr(time, "monotonic", lambda: clocks.now)
    monkeypatch.setattr(time, "thread_time", clocks.read_cpu)
    return clocks


def test_waiting_before_and_during_the_work_does_not_count(clocks):
    stopwatch = Stopwatch(IdleReading())
    stopwatch.start()
    clocks.now += 5

    stopwatch.start()
    clocks.work(0.03)
    clocks.now += 0.2

    assert stopwatch.read_cpu_seconds() == pytest.approx(0.03)


def test_short_pieces_of_work_share_one_reading(clocks):
    stopwatch = Stopwatch(IdleReading())
    seconds = 0

    for _ in range(10):
        stopwatch.start()
        clocks.work(0.00005)
        seconds += stopwatch.read_cpu_seconds()

    assert seconds == pytest.approx(0.0005)
    assert clocks.cpu_readings == 1


def test_two_stopwatches_share_one_reading(clocks):
    reading = IdleReading()
    Stopwatch(reading).start()

    Stopwatch(reading).start()

    assert clocks.cpu_readings == 1
