"""What a larger disk and the ceilings of automatic growth cost, and who may have them."""

from datetime import time

import pytest
from django.core import mail

from billing.models import Budget, LimitException, Payer, Plan
from provisioning.models import Cluster, ClusterReading, Size
from provisioning.services.cluster import automatic_growth
from tests.console.pages import text_of

pytestmark = pytest.mark.django_db


@pytest.fixture
def ada(market):
    person = market.sign_up()
    market.add_card(person)
    return person


@pytest.fixture
def cluster(market, ada):
    return market.create(ada, "micro", max_disk_gib=4)


@pytest.fixture
def send(api, ada, cluster):
    def send(path="", to=cluster, **body):
        method = api(ada).post if path.startswith("/") else api(ada).patch
        return method(f"/api/v1/clusters/{to.pk}{path}", body, format="json").json()

    return send


def fill(market, cluster):
    """Let the clock process find the disk nearly full, and return the last mail."""
    ClusterReading.objects.create(cluster=cluster, read_at=market.now, fill_percent=90, nodes=[{"data_bytes": 10**9}])
    automatic_growth.grow_due()
    market.reconcile()
    market.tick()
    cluster.refresh_from_db()
    return mail.outbox[-1]


def test_a_second_gib_costs_ten_cents(send):
    preview = send("/expand-disk?dry_run=true", disk_gib=2)

    assert (preview["cost"]["monthly_before"], preview["cost"]["monthly_after"]) == (0, 10)
    assert (preview["interrupts_engine"], preview["reversible"]) == (False, False)


def test_a_ceiling_shows_its_highest_price(send):
    preview = send("?dry_run=true", max_disk_gib=8, max_size="small")

    assert (preview["cost"]["monthly_after"], preview["cost"]["monthly_highest"]) == (0, 730 * 7 + 70)
    assert "needs a restart" in preview["warnings"][0]


def test_the_console_says_that_an_expansion_beyond_the_ceiling_ends_the_growth(market, browser, ada, cluster, send):
    warnings = [str(send("/expand-disk?dry_run=true", disk_gib=gib)["warnings"]) for gib in (3, 5)]

    send("/expand-disk", disk_gib=5)
    market.reconcile()

    assert ["stops growing" in it for it in warnings] == [False, True]
    assert "grows no further" in text_of(browser(ada), f"/clusters/{cluster.pk}/size")


def test_the_console_explains_a_price_that_depends_on_other_clusters(market, browser, ada, cluster):
    market.create(ada, "micro", name="second")

    assert "adds to the cost of your other clusters" in text_of(browser(ada), f"/clusters/{cluster.pk}/expand-disk")


def test_the_console_marks_the_ceilings_for_which_the_plan_has_no_room(browser, ada, cluster):
    LimitException.objects.create(organization=ada.organization, max_memory_mib=2048)
    form = browser(ada).get(f"/clusters/{cluster.pk}/growth").context["form"]

    _, smallest, *_, largest = (label for _, label in form.fields["max_size"].choices)

    assert ["beyond your plan" in it for it in (smallest, largest)] == [False, True]


@pytest.mark.parametrize(("limit_mib", "largest_gib"), [(5120, 4), (None, 64)])
@pytest.mark.parametrize(("name", "field"), [("expand-disk", "disk_gib"), ("growth", "max_disk_gib")])
def test_the_console_marks_the_disks_for_which_the_plan_has_no_room(
    market, browser, ada, cluster, send, name, field, limit_mib, largest_gib
):
    market.create(ada, "micro", name="second")
    Plan.objects.update(max_disk_mib=limit_mib)

    form = browser(ada).get(f"/clusters/{cluster.pk}/{name}").context["form"]

    unmarked = [int(gib) for gib, label in form.fields[field].choices if "beyond your plan" not in label]
    assert max(unmarked) == largest_gib
    assert "cost" in send("/expand-disk?dry_run=true", disk_gib=largest_gib)
    assert "Your plan" in str(send("/expand-disk?dry_run=true", disk_gib=largest_gib + 1))


@pytest.mark.parametrize(("has_larger", "advice"), [(True, "Raise the ceiling"), (False, "Ask an operator")])
def test_a_team_is_told_to_raise_its_ceiling_only_if_there_is_a_larger_size(
    market, browser, ada, cluster, has_larger, advice
):
    Size.objects.exclude(pk="micro").update(is_offered=has_larger)
    Cluster.objects.filter(pk=cluster.pk).update(max_size="micro")
    nodes = [{"memory_percent": 90, "lasting_memory_percent": 90}]
    ClusterReading.objects.create(cluster=cluster, read_at=market.now, fill_percent=90, nodes=nodes)

    automatic_growth.grow_due()

    assert advice in text_of(browser(ada), f"/clusters/{cluster.pk}/size")
    assert ("An operator can add one" in text_of(browser(ada), f"/clusters/{cluster.pk}/growth")) is not has_larger


def test_the_console_shows_the_highest_price_and_saves_the_ceilings(browser, ada, cluster):
    client, path = browser(ada), f"/clusters/{cluster.pk}"
    form = {"generation": 1, "max_disk_gib": "8", "max_size": "small"}
    assert "No changes." in text_of(client, f"{path}/growth")
    assert "€51.80" in client.post(f"{path}/growth/plan", form).content.decode()

    client.confirm(f"{path}/growth", form)

    assert "€51.80" in text_of(client, f"{path}/growth")
    assert "grows up to 8 GiB" in text_of(client, f"{path}/size")
    assert "€0.10" in text_of(client, f"{path}/expand-disk")


@pytest.mark.parametrize("size", ["resilient", "unknown"])
def test_a_ceiling_must_have_the_clusters_layout(send, size):
    assert "Choose one of: small," in str(send(max_size=size))


def test_a_disk_does_not_shrink(market, send):
    send("/expand-disk", disk_gib=3)
    market.reconcile()

    assert "has 3 GiB of disk already" in str(send("/expand-disk", disk_gib=2))


@pytest.mark.parametrize(("path", "field"), [("/expand-disk", "disk_gib"), ("", "max_disk_gib")])
def test_a_very_large_disk_needs_a_disk_limit_from_an_operator(ada, send, path, field):
    Plan.objects.update(max_disk_mib=None)
    assert "cost" in send(f"{path}?dry_run=true", **{field: 64})
    assert "up to 64 GiB" in str(send(path, **{field: 65}))

    LimitException.objects.create(organization=ada.organization, max_disk_mib=2**20)

    assert "state" in send(path, **{field: 65})


def test_an_open_expansion_holds_its_room_in_the_plan(market, ada, send):
    other = market.create(ada, name="other")
    LimitException.objects.create(organization=ada.organization, max_disk_mib=3072)

    operation = send("/expand-disk", disk_gib=2)

    assert send("/expand-disk", disk_gib=2)["id"] == operation["id"]
    assert "Your plan includes 3,072 MiB" in str(send("/expand-disk", to=other, disk_gib=2))


def test_without_a_valid_card_costs_can_only_fall(send):
    Payer.objects.update(is_card_refused=True)

    assert send("/expand-disk", disk_gib=2)["code"] == "card_required"
    assert send(max_disk_gib=8)["code"] == "card_required"
    assert send(max_disk_gib=2)["state"] == "succeeded"


def test_a_growth_is_mailed(market, cluster):
    message = fill(market, cluster)

    assert message.subject.endswith("“orders” has got more disk")
    assert "from 1 GiB to 2 GiB" in message.body


def test_a_cluster_does_not_grow_without_a_valid_card(market, cluster):
    Payer.objects.update(is_card_refused=True)

    message = fill(market, cluster)

    assert cluster.disk_mib == 1024
    assert "may not raise its costs" in message.body


@pytest.mark.parametrize(("stage", "obstacles"), [("dev", {"disk": "budget"}), ("prod", {})])
def test_a_used_up_budget_holds_back_only_development(market, ada, cluster, stage, obstacles):
    Cluster.objects.filter(pk=cluster.pk).update(stage=stage)
    times = {"armed_at": market.now, "evaluated_at": market.now, "night_starts": time(20), "night_ends": time(6)}
    Budget.objects.create(organization=ada.organization, amount=1, spent=1, currency="EUR", time_zone="UTC", **times)

    fill(market, cluster)

    assert cluster.growth_obstacles == obstacles
