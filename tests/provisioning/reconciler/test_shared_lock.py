"""Shared and exclusive locking, with real threads."""

from __future__ import annotations

import threading

import pytest

from provisioning.reconciler.shared_lock import SharedLock


def test_shared_holders_run_concurrently() -> None:
    lock, all_inside = SharedLock(), threading.Barrier(3)

    def hold_shared() -> None:
        with lock.shared():
            all_inside.wait(timeout=30)

    threads = [threading.Thread(target=hold_shared) for _ in range(3)]
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join(timeout=30)
    assert not all_inside.broken


def test_an_exclusive_holder_waits_for_shared_holders_and_blocks_new_ones() -> None:
    lock = SharedLock()
    events: list[str] = []
    first_is_in, first_may_leave, second_is_in, second_may_leave = (threading.Event() for _ in range(4))

    def hold_shared() -> None:
        with lock.shared():
            first_is_in.set()
            first_may_leave.wait(timeout=30)
            events.append("shared released")

    def hold_exclusive() -> None:
        with lock.exclusive(timeout_seconds=30):
            events.append("exclusive acquired")
            second_is_in.set()
            second_may_leave.wait(timeout=30)
            events.append("exclusive released")

    def hold_late() -> None:
        with lock.shared():
            events.append("late shared acquired")

    threads = [
        threading.Thread(target=hold_shared),
        threading.Thread(target=hold_exclusive),
        threading.Thread(target=hold_late),
    ]
    threads[0].start()
    assert first_is_in.wait(timeout=30)
    threads[1].start()
    first_may_leave.set()
    assert second_is_in.wait(timeout=30)
    threads[2].start()
    second_may_leave.set()
    for thread in threads:
        thread.join(timeout=30)
    assert events == ["shared released", "exclusive acquired", "exclusive released", "late shared acquired"]


def test_an_exclusive_holder_proceeds_after_its_timeout() -> None:
    lock = SharedLock()
    acquired = threading.Event()

    def hold_exclusive() -> None:
        with lock.exclusive(timeout_seconds=0.05):
            acquired.set()

    with lock.shared():
        thread = threading.Thread(target=hold_exclusive)
        thread.start()
        assert acquired.wait(timeout=30)
    thread.join(timeout=30)


def test_an_error_releases_the_lock() -> None:
    lock = SharedLock()
    with pytest.raises(RuntimeError), lock.shared():
        raise RuntimeError
    with pytest.raises(RuntimeError), lock.exclusive(timeout_seconds=30):
        raise RuntimeError
    with lock.shared():
        pass
