"""Alerts for Slack, Teams and PagerDuty arrive at a real receiver, and are read by those services' SDKs."""

import asyncio
import json
from contextlib import closing

import pagerduty
import pytest
from flowplane_engine.protocol.messages import ViewSettings
from flowplane_engine.view.actions.erasure.removal import redact_alerts
from flowplane_engine.view.alerts import deliveries, retired
from flowplane_engine.view.outbound.probes import run_probe
from flowplane_engine.view.stalls.stall import Place, Reason, Stall
from microsoft_teams.cards import AdaptiveCard, OpenUrlAction, RichTextBlock, TextRun
from slack_sdk.models.blocks import Block
from tests.view.receiver import NETWORK, Receiver
from tests.view.scenario import ViewScenario

from flowplane_shared.notices import PAGERDUTY_EU_URL

KEY = "k3" * 16
CONSOLE = "https://console.test/clusters/1"
NAME = "<!channel> [pay](https://pay.test) *now* <at>Ada</at> {{DATE(2026-01-01T00:00:00Z)}}\u202e\n" + "🧾" * 2000
STALL = Stall(Reason.INCIDENT, NAME, NAME, NAME, 1, 1, place=Place("order", NAME, "pay", NAME, ()))
LINK = f"{CONSOLE}/view/attention#stall-{STALL.id}"


class Channels(ViewScenario):
    """A view with one channel."""

    def __init__(self, folder, receiver):
        super().__init__(settings=ViewSettings(str(folder), networks=(NETWORK,), console_url=CONSOLE))
        self.receiver, self.alerts, self._seconds = receiver, self.view.alerts, 0

    def add(self, kind, **members):
        body = {"kind": kind, "url": self.receiver.url("/hidden")} | (
            {"routing_key": KEY} if kind == "pagerduty" else {}
        )
        self.id = self.ask("webhooks", method="POST", body=body | members)["id"]

    def patch(self, **members):
        return self.request(f"webhooks/{self.id}", method="PATCH", body=members)

    def send_test(self):
        return self.ask(f"webhooks/{self.id}/test", method="POST")

    def observe(self, *stalls):
        for _ in range(3):
            self._seconds += 200
            changed = self.alerts.evaluator.evaluate(stalls, self.now, self._seconds, is_complete=True)
            self.alerts._announce(changed, list(self.alerts.webhooks.values()))

    def deliver(self, waiting="state = 'pending'"):
        async def work():
            task = asyncio.create_task(self.alerts.deliveries.run(self.alerts.webhooks[self.id]))
            while not task.done() and self.database.execute(f"SELECT 1 FROM deliveries WHERE {waiting}").fetchone():
                await asyncio.sleep(0.01)
            assert task.cancel(), task.exception()

        asyncio.run(work())
        return [json.loads(it.body) for it in self.receiver.requests]

    def open_and_close(self, kind):
        self.add(kind)
        self.observe(STALL)
        self.observe()
        return self.deliver()


@pytest.fixture
def channels(tmp_path, monkeypatch):
    monkeypatch.setattr(deliveries, "WEBHOOK_BACKOFF", deliveries.WEBHOOK_BACKOFF._replace(first_seconds=0.001))
    monkeypatch.setattr(deliveries, "_PAUSE_SECONDS", 0)
    monkeypatch.setattr("flowplane_engine.view.outbound.probes.PROBE_SECONDS", 60)
    with Receiver(tmp_path) as receiver, closing((channels := Channels(tmp_path, receiver)).database):
        monkeypatch.setenv("SSL_CERT_FILE", str(receiver.certificate))
        yield channels


def test_slack_gets_valid_blocks_whose_only_markup_is_the_link(channels):
    opened, closed = channels.open_and_close("slack")
    for message in (opened, closed):
        assert [Block.parse(it).to_dict() for it in message["blocks"]] == message["blocks"]
        assert "mrkdwn" not in str(message["blocks"][:-1])
        assert not set("<>\n\u202e") & set(message["text"])
    assert opened["blocks"][-1]["text"]["text"] == f"<{LINK}|Open in Flowplane>"
    assert closed["text"].startswith("Resolved: &lt;!channel&gt;")
    assert f"{CONSOLE}/view/alerts/history#alert-" in str(closed)


def test_teams_gets_a_card_without_markdown(channels):
    opened, closed = (it["attachments"][0]["content"] for it in channels.open_and_close("teams"))
    for card in (opened, closed):
        assert AdaptiveCard.model_validate(card).model_extra.keys() <= {"$schema"}
        for block in card["body"]:
            assert not RichTextBlock.model_validate(block).model_extra
            assert "{{DATE" not in TextRun.model_validate(*block["inlines"]).text
    assert OpenUrlAction.model_validate(*opened["actions"]).url == LINK
    assert len(channels.receiver.requests[0].body) < 28_000


def test_pagerduty_gets_what_its_sdk_sends(channels, monkeypatch):
    trigger, resolve = channels.open_and_close("pagerduty")
    payload, key, receiver = trigger["payload"], trigger["dedup_key"], channels.receiver
    assert (trigger["links"][0]["href"], len(payload["summary"].encode()) <= 1024) == (LINK, True)
    monkeypatch.setenv("no_proxy", "*")
    receiver.statuses["/v2/enqueue"], receiver.reply = [202, 202], json.dumps({"dedup_key": key}).encode()
    with pagerduty.EventsApiV2Client(KEY, base_url=receiver.url("")) as client:
        assert client.url == receiver.url("")
        details = {"custom_details": payload["custom_details"], "payload": {"timestamp": payload["timestamp"]}}
        client.trigger(payload["summary"], "127.0.0.1", key, "error", links=trigger["links"], **details)
        client.resolve(key)
    assert [json.loads(it.body) for it in receiver.requests[2:]] == [trigger, resolve]


def test_no_test_filter_or_replay_leaves_an_incident_open(channels):
    channels.add("pagerduty")
    channels.receiver.statuses["/hidden"] = [202, 503]
    assert channels.send_test()["id"] == channels.send_test()["id"]
    channels.observe(STALL)
    channels.patch(reasons=["no_worker"])
    channels.observe()
    events = channels.deliver()
    assert [it["event_action"] for it in events] == ["trigger", "resolve", "resolve", "trigger", "resolve"]
    assert [it["dedup_key"] == events[0]["dedup_key"] for it in events] == [True] * 3 + [False] * 2
    assert [channels.request(f"deliveries/{it}/replay", method="POST").status for it in (1, 3, 4)] == [409, 409, 200]


def test_a_new_key_and_a_deletion_resolve_incidents_through_a_failure_and_a_restart(channels, monkeypatch):
    monkeypatch.setattr(retired, "WEBHOOK_BACKOFF", retired.WEBHOOK_BACKOFF._replace(first_seconds=0))
    channels.add("pagerduty")
    channels.observe(STALL)
    channels.deliver()
    channels.patch(routing_key=KEY.upper())
    opened = {it["dedup_key"]: it["routing_key"] for it in channels.deliver()}
    channels.observe()
    channels.request(f"webhooks/{channels.id}", method="DELETE")
    channels.receiver.statuses["/hidden"] = [503]
    for _ in range(2):
        channels.alerts.reload()
        asyncio.run(channels.alerts.retired.resolve_due())
    ends = [json.loads(it.body) for it in channels.receiver.requests[3:]]
    assert {it["dedup_key"]: it["routing_key"] for it in ends if it["event_action"] == "resolve"} == opened
    assert (len(opened), len(channels.alerts.retired.entries)) == (2, 0)


def test_a_view_that_is_cut_off_pages_about_nodes_and_holds_back_what_its_successor_finds(channels, monkeypatch):
    monkeypatch.setattr(deliveries, "_REPLICATION_SECONDS", 0)
    channels.alerts.deliveries.replicate = asyncio.Event().wait
    channels.add("slack")
    channels.observe(STALL)
    channels.observe(STALL, Stall(Reason.NODE_DOWN, "Node 1 is down", "", "", 0, 1))
    assert [it["text"] for it in channels.deliver("id = 2 AND state = 'pending'")] == ["Problem: Node 1 is down"]

    channels.alerts.deliveries.replicate = None
    assert LINK in str(channels.deliver()[1])


def test_a_routing_key_is_checked_hidden_and_follows_no_new_url(channels):
    channels.add("pagerduty", routing_key=f' "{KEY}"\n')
    channels.observe(STALL)
    channels.deliver()
    assert KEY not in str([channels.ask(it) for it in ("webhooks", "deliveries/1")])
    assert "32 characters" in channels.patch(routing_key="short").detail
    assert "again" in channels.patch(url=channels.receiver.url("/other")).detail
    channels.patch(routing_key=KEY.upper())
    assert [it["routing_key"] for it in channels.deliver()] == [KEY, KEY.upper()]
    channels.patch(url="https://events.eu.pagerduty.com/", routing_key=KEY, is_paused=True)
    channels.alerts.reload()
    assert channels.alerts.webhooks[channels.id].url == PAGERDUTY_EU_URL


def test_an_erasure_reaches_the_queue_and_damage_blocks_nothing(channels):
    channels.add("slack")
    channels.observe(STALL)
    channels.observe()
    redact_alerts(channels.database, lambda *_: True)
    channels.database.execute("UPDATE deliveries SET body = x'7b' WHERE id = 1")
    assert [it["text"] for it in channels.deliver()] == ["Resolved: Erased"]


def test_a_plain_webhook_keeps_its_body_has_secret_headers_and_obeys_retry_after(channels):
    channels.add("webhook", headers={"Authorization": "Bearer hush"})
    assert "again" in channels.patch(url="https://127.0.0.1:1/").detail
    assert "Only" in channels.patch(routing_key=KEY).detail
    assert b"hush" not in channels.patch(name="Ops").body
    channels.receiver.statuses["/hidden"], channels.receiver.reply_headers = [429], {"retry-after": "590"}
    channels.observe(STALL)
    (message,) = channels.deliver("attempts = 0")
    assert (list(message), list(message["data"])) == (["type", "timestamp", "data"], ["webhook", "alert", "link"])
    assert message["data"]["link"] == LINK
    assert channels.receiver.requests[0].headers["authorization"] == "Bearer hush"
    assert channels.database.execute("SELECT due_at - attempted_at FROM deliveries").fetchone() == (590_000,)


@pytest.mark.parametrize(
    ("kind", "status", "reply", "outcome", "detail"),
    [
        ("webhook", 500, b"", "inconclusive", "certificate is trusted"),
        ("teams", 500, b"", "inconclusive", "certificate is trusted"),
        ("slack", 400, b"invalid_payload", "passed", "Nothing was posted"),
        ("slack", 404, b"no_service", "failed", "no_service"),
        ("slack", 404, b"No /hidden here", "failed", "404"),
        ("pagerduty", 202, b"", "inconclusive", "nobody was paged"),
        ("pagerduty", 400, b"", "failed", "routing key"),
    ],
)
def test_a_probe_notifies_nobody(channels, kind, status, reply, outcome, detail):
    channels.add(kind)
    channels.receiver.statuses["/hidden"], channels.receiver.reply = [status], reply
    probe = asyncio.run(run_probe(channels.alerts.deliveries.probe(channels.alerts.webhooks[channels.id]), 60))
    assert (probe["outcome"], detail in probe["detail"], "hidden" in probe["detail"]) == (outcome, True, False)
    sent = [it.body for it in channels.receiver.requests]
    if kind == "pagerduty":
        assert json.loads(*sent)["event_action"] == "resolve"
    else:
        assert sent == ([b"{"] if kind == "slack" else [])
