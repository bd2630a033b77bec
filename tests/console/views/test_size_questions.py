"""A size is chosen by three questions, whose options come from the available sizes."""

from html import unescape
from urllib.parse import parse_qs, urlsplit

import pytest

from billing.models import LimitException
from provisioning import services
from provisioning.domain.spec import ClusterRequest
from provisioning.models import Size
from tests.console.conftest import REGION
from tests.console.pages import clusters, page, size_options, text_of
from tests.provisioning.rows import make_healthy


def answer(session, form_data, **answers):
    return session.post(page("cluster_preview"), form_data | answers)


def test_every_size_is_reached_by_options_that_the_page_offers(browser, alice, form_data):
    Size.objects.create(
        slug="own", name="Own", nodes=1, partitions=1, replication_factor=1, memory_mib=384, disk_mib=4096
    )
    session = browser(alice)
    first_page = text_of(session, page("cluster_new"))
    for size in Size.objects.filter(is_offered=True, gateway="embedded"):
        text = first_page
        wanted = {"replication_factor": size.replication_factor, "memory_mib": size.memory_mib, "nodes": size.nodes}
        given = {}
        for name, value in wanted.items():
            assert f'name="{name}" value="{value}"' in text, size
            assert f'name="{name}" value="{value}" disabled' not in text, size
            given[name] = value
            response = answer(session, form_data, plan_type="", **given)
            text = response.text

        assert response.context["chooser"].size == size or f'name="plan_type" value="{size.slug}"' in text


def test_a_missing_combination_is_disabled_with_its_reason(browser, alice, form_data):
    text = answer(browser(alice), form_data, replication_factor=3, memory_mib=4096, nodes=3).text

    assert size_options(text)["12 nodes"] == ["Only with 640 MiB or 2 GiB"]
    assert 'name="nodes" value="12" disabled' in text


@pytest.mark.parametrize(
    ("answers", "slug"),
    [
        ({"replication_factor": 3, "memory_mib": 384, "nodes": 1}, "resilient"),
        ({"replication_factor": 3, "memory_mib": 4096, "nodes": 12}, "resilient-6-2-cells-4g"),
        ({"replication_factor": 3, "memory_mib": 4096, "nodes": 3}, "resilient-6-4g"),
        (
            {"replication_factor": 3, "memory_mib": 4096, "nodes": 3, "plan_type": "resilient-10-3-nodes-4g"},
            "resilient-10-3-nodes-4g",
        ),
        ({"replication_factor": "²", "memory_mib": "9" * 5000, "nodes": "-1"}, "small"),
    ],
)
def test_the_answers_select_the_nearest_size(browser, alice, form_data, answers, slug):
    assert answer(browser(alice), form_data, **answers).context["chooser"].size.slug == slug


def test_the_button_does_not_create_another_size_than_the_one_shown(browser, alice, form_data):
    session = browser(alice)
    shown = answer(session, form_data).context["shown"]
    answers = {"replication_factor": 3, "memory_mib": 384, "nodes": 1}

    response = session.post(page("cluster_new"), form_data | answers | {"preview_id": shown.id})

    assert not clusters(alice).exists()
    assert 'name="memory_mib" value="640" checked' in response.text


def test_a_first_cluster_needs_only_a_name(browser, alice):
    session = browser(alice)
    unchanged = session.get(page("cluster_new")).context["form"].read_values()
    shown = answer(session, unchanged).context["shown"]

    session.post(page("cluster_new"), unchanged | {"name": "orders", "preview_id": shown.id})

    assert clusters(alice).get().size_id == "micro"


def test_only_the_first_form_is_folded(browser, alice, form_data):
    session = browser(alice)
    assert 'id="size">' in text_of(session, page("cluster_new"))
    session.confirm(page("cluster_new"), form_data)
    assert 'id="size" open>' in text_of(session, page("cluster_new"))


def test_the_questions_are_drawn_again_only_for_another_size(browser, alice, form_data):
    session = browser(alice)

    assert 'id="size-chooser"' not in answer(session, form_data, shown_size="small").text
    assert 'id="size-chooser"' in answer(session, form_data, shown_size="micro").text


def test_a_refusal_is_shown_before_the_cluster_has_a_name(browser, alice, form_data):
    LimitException.objects.create(organization=alice.organization, max_memory_mib=1024)

    response = answer(browser(alice), form_data, name="", plan_type="resilient")

    assert response.context["refusal"]
    assert 'role="alert"' in response.text


def test_the_way_back_from_the_plans_keeps_the_answers(browser, alice, form_data):
    LimitException.objects.create(organization=alice.organization, max_memory_mib=1024)
    session = browser(alice)
    refused = answer(session, form_data, name="a & b", plan_type="resilient").context
    (back,) = parse_qs(urlsplit(unescape(refused["plans_url"])).query)["next"]

    form = session.get(back).context["form"]

    assert form["name"].value() == "a & b"
    assert form["plan_type"].value() == "resilient"


def test_a_resize_begins_at_the_present_size_and_offers_no_way_back_to_one_replica(browser, alice):
    request = ClusterRequest("orders", "dev", REGION, "resilient", "stable")
    cluster = make_healthy(services.create_cluster(actor=alice.actor, request=request).cluster)

    response = browser(alice).get(page("cluster_resize", cluster.pk))

    assert response.context["chooser"].size.slug == "resilient"
    assert "No changes." in response.text
    assert "1 replica" not in size_options(response.text)
