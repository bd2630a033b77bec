"""A member corrects a source's condition, and lets it read a real Kafka again."""

import asyncio

import pytest

from embedded.http_client import wait_for
from provisioning.models import Cluster
from tenants.models import AuditEvent
from tests.kafka import send_records, starting_kafka
from tests.provisioning.rows import make_healthy
from tests.views import ViewEngine

pytestmark = pytest.mark.django_db


def send(address, *kinds):
    asyncio.run(send_records(address, "payments", [f'{{"type": "{it}"}}' for it in kinds], key="order-7"))


@pytest.mark.servers
@pytest.mark.engine
@pytest.mark.timeout(600)
def test_a_member_previews_what_a_source_repeats(orders, tmp_path, browser, api, bob):
    url, session = f"/clusters/{orders.row.pk}/view/sources", browser(bob)

    def wait_for_source(**expected):
        def find():
            (source,) = api(bob).get(f"/api/v1{url}").json()["items"]
            return source if expected.items() <= source.items() else None

        return wait_for(find, seconds=120, what="The source")

    options = {"webhook-networks": "127.0.0.1"}
    with starting_kafka() as find_kafka, ViewEngine(tmp_path).running(further_options=options) as engine:
        engine.serve(make_healthy(orders.row))
        send(address := find_kafka(), "paid", "paid", "failed")
        form = {"bootstrap_servers": address, "topics": "payments", "start": "earliest", "time_to_live_seconds": 600}
        form |= {"name_from": "data.type", "correlation_key": "key"}
        session.post(f"{url}/new?kind=messages", form | {"condition": 'data.type = "payed"'})
        source = f"{url}/{wait_for_source(filtered_count=3)['id']}"
        session.post(f"{source}/edit", form | {"condition": 'data.type = "paid"'})
        assert "in the future" in session.get(f"{source}/rewind?to_time=2999-01-01T10:00").text
        by_rest = api(bob).post(
            f"/api/v1{source}/rewind?dry_run=true", {"to_time": "2020-01-01T10:00:00Z"}, format="json"
        )
        assert by_rest.json()["names"] == [{"name": "paid", "count": 2}]
        rewind = f"{source}/rewind?to_time=2020-01-01T10:00"
        shown = session.get(rewind)
        assert "Read 3 records again" in shown.text

        session.post(rewind, {"preview_id": shown.context["preview"]["preview_id"]})

        wait_for_source(taken_count=2, filtered_count=4)
        session.post(f"{source}/pause")
        session.post(rewind, {"preview_id": session.get(rewind).context["preview"]["preview_id"]})
        send(address, "paid")
        assert "3 records left to read again" in session.get(url).text

        session.post(f"{source}/rewind", {"cancel": "yes"})

        session.post(f"{source}/pause", {"is_paused": "false"})
        wait_for_source(taken_count=3, repeated_count=0, filtered_count=4, rewound_count=0)
    assert [list(it.changes) for it in AuditEvent.objects.filter(action__contains="source_rew")] == [["source"]] * 3


def test_an_earlier_engine_says_which_release_it_needs(orders, browser, api, bob):
    Cluster.objects.filter(pk=make_healthy(orders.row).pk).update(release="1.8.0")
    view = f"/clusters/{orders.row.pk}/view"
    source = f"/api/v1{view}/sources/so_{'0' * 16}"
    assert "condition" not in browser(bob).get(f"{view}/sources/new?kind=messages").context["form"].fields
    assert "business keys" not in browser(bob).get(f"{view}/exports/new?to=kafka").text
    assert "1.9.0" in api(bob).patch(source, {"message": {"condition": "true"}}, format="json").text
    assert "1.9.0" in api(bob).post(f"{source}/rewind", {"to_backup": True}, format="json").text
