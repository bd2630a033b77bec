"""Which log servers are missing. The entries have the members of `PeerInfo` in nats-server 2.15."""

from flowplane_engine.storage.log.followers import FollowerWatch

SECOND = 10**9


def describe(name, **members):
    return {"name": name, "current": True, "active": SECOND // 10} | members


def test_a_server_is_missing_if_it_is_silent_offline_or_far_behind():
    followers = [describe("well"), describe("silent", active=11 * SECOND), describe("gone", offline=True)]
    followers.append(describe("behind", current=False, lag=20_000))

    assert FollowerWatch().find_missing(followers, 0) == {"silent", "gone", "behind"}


def test_a_server_that_the_new_leader_has_never_heard_is_missing_after_the_same_time():
    watch = FollowerWatch()
    unheard = describe("former leader", active=0)

    assert watch.find_missing([unheard, describe("busy", active=0)], 100) == set()
    assert watch.find_missing([unheard, describe("busy")], 105) == set()
    assert watch.find_missing([unheard, describe("busy", active=0)], 111) == {"former leader"}
    assert watch.find_missing([describe("former leader")], 113) == set()
