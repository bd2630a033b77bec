"""When a target's breaker opens, for how long, and when it is forgotten."""

from common.circuit_breaker import CircuitBreaker


def test_each_failure_after_the_pause_doubles_it_up_to_the_limit():
    now = [0.0]
    breaker = CircuitBreaker(failures_to_open=3, open_seconds=5, max_open_seconds=60, clock=lambda: now[0])
    pauses = []
    for _ in range(2000):
        breaker.record("down", has_responded=False)
        pauses.append(breaker.seconds_open("down"))
        now[0] += pauses[-1]

    assert pauses[:8] == [0, 0, 5, 10, 20, 40, 60, 60]
    assert pauses[-1] == 60
    assert not breaker.is_failing("other")


def test_calls_that_fail_together_count_once_and_a_response_ends_the_pause():
    breaker = CircuitBreaker(open_seconds=5, max_open_seconds=60, clock=lambda: 0)
    for _ in range(8):
        breaker.record("down", has_responded=False)
    assert breaker.seconds_open("down") == 5

    breaker.record("down", has_responded=True)
    assert (breaker.seconds_open("down"), breaker.is_failing("down")) == (0, False)


def test_a_target_that_nobody_calls_is_forgotten():
    now = [0.0]
    breaker = CircuitBreaker(open_seconds=5, forget_after_seconds=30, clock=lambda: now[0])
    breaker.record("down", has_responded=False)

    now[0] = 29
    assert (breaker.seconds_open("down"), breaker.is_failing("down")) == (0, True)
    now[0] = 30
    assert not breaker.is_failing("down")
