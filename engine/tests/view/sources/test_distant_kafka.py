"""A source's connection test and its rewinds work with a Kafka that is distant, large or slow."""

from types import SimpleNamespace

import pytest
from tests.node.rest.client import result_of
from tests.servers.distant_kafka import TOPIC, DistantKafka
from tests.servers.silent_address import silent_address
from tests.view.sources.reading import SourceClient

EARLIER = {"to_time": "2020-01-01T00:00:00Z"}


@pytest.fixture
def client(node):
    with SourceClient(node, SimpleNamespace(address="")) as client:
        yield client
        client.delete_all()
    assert "crashed" not in node.errors


def add(client, settings):
    source = result_of(client.try_to_add(TOPIC, kafka=settings, start="latest"))
    client.wait_for(source["id"], state="current")
    return source


def rewind(client, source, **body):
    return client.request("POST", f"sources/{source['id']}/rewind", json=EARLIER | body)


def test_many_brokers_on_another_continent(client, tmp_path):
    with DistantKafka(tmp_path, brokers=12, round_trip_seconds=0.25) as kafka:
        source = add(client, kafka.settings)
        assert source["probe"]["outcome"] == "passed", source["probe"]
        assert result_of(rewind(client, source, dry_run=True))["is_complete"]


def test_silent_bootstrap_servers_are_passed_over(client, tmp_path):
    with DistantKafka(tmp_path, 1, 0.01) as kafka, silent_address("127.0.0.1") as port:
        servers = f"127.0.0.1:{port},{kafka.settings['bootstrap_servers']}"
        source = add(client, kafka.settings | {"bootstrap_servers": servers})
        assert source["probe"]["outcome"] == "passed", source["probe"]
        assert result_of(rewind(client, source, dry_run=True))["is_complete"]


def test_a_slow_search_goes_on_and_serves_the_preview_and_the_rewind(client, tmp_path):
    with DistantKafka(tmp_path, 1, 0.01) as kafka:
        source = add(client, kafka.settings)
        kafka.may_search.clear()
        waiting = rewind(client, source, dry_run=True)
        assert (waiting.status_code, "The search goes on" in waiting.text) == (409, True)

        kafka.may_search.set()
        preview = result_of(rewind(client, source, dry_run=True))
        result_of(rewind(client, source, preview_id=preview["preview_id"]))

        assert kafka.search_count == 1


def test_a_preview_warns_unless_it_knows_that_the_topic_is_not_compacted(client, tmp_path):
    with DistantKafka(tmp_path, 1, 0.01) as kafka:
        source = add(client, kafka.settings)
        warnings = {}
        for policy in ("delete", "compact", None):
            kafka.cleanup_policy = policy
            warnings[policy] = " ".join(result_of(rewind(client, source, dry_run=True))["warnings"])
    assert warnings["delete"] == ""
    assert warnings["compact"].startswith("Kafka compacts payments")
    assert "does not tell this user whether it compacts payments" in warnings[None]
