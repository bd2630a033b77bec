"""A cluster's window and pending maintenance, in the console and the REST API."""

import pytest

from provisioning.models import Channel, Release
from tests.console.pages import page, text_of
from tests.engine_releases import LATER_RELEASE
from tests.provisioning.rows import make_healthy, make_maintenance

WINDOW = {"weekdays": ["saturday"], "starts": "23:30", "ends": "01:00", "time_zone": "Asia/Tokyo", "is_volunteer": True}


@pytest.fixture
def pending(orders):
    Channel.objects.get(pk="stable").releases.add(LATER_RELEASE)
    Release.objects.filter(pk=orders.row.release_id).update(supported_until="2080-01-31")
    return make_maintenance(make_healthy(orders.row))


def test_a_team_sees_postpones_and_applies_maintenance_in_the_console(browser, alice, pending):
    session, ids = browser(alice), (pending.cluster_id, pending.pk)
    url = page("cluster_maintenance", ids[0])
    assert all(url in text_of(session, it) for it in (page("cluster", ids[0]), page("notifications")))
    assert "at least an hour" in session.post(url, WINDOW | {"ends": "00:29"}).text
    assert "following day" in session.post(url, WINDOW | {"starts": "24:00"}).text
    shown = session.post(url, WINDOW, follow=True).text
    assert all(it in shown for it in ("Sat, 23:30 to 01:00, Asia/Tokyo", "A &lt;fix&gt;", "2080-01-31", "Postpone to"))
    assert "was postponed" in session.post(page("maintenance_postpone", *ids), follow=True).text
    assert "Create a backup" in text_of(session, page("maintenance_apply", *ids))
    session.confirm(page("maintenance_apply", *ids))
    assert "It has started" in text_of(session, url)


def test_the_same_by_rest(api, alice, pending):
    client, url = api(alice), f"/api/v1/clusters/{pending.cluster_id}/maintenance"
    for wrong in ({"time_zone": "Mars"}, {"weekdays": []}, {"ends": "23:45"}):
        assert client.put(f"{url}-window", WINDOW | wrong, format="json").json()["field"] in wrong
    assert client.put(f"{url}-window", WINDOW, format="json").json() == WINDOW | {"is_default": False}
    client.delete(f"{url}-window")
    assert client.get(f"{url}-window").json()["is_default"]
    (before,) = client.get(url).json()["pending"]
    assert client.post(f"{url}/{pending.pk}/postpone").json()["starts_at"] == before["postpones_to"]
    answers = [client.post(f"{url}/{pending.pk}/{it}") for it in ("apply?dry_run=true", "apply", "apply", "postpone")]
    assert [it.status_code for it in answers] == [200, 202, 409, 409]
