"""The view's pages, with a real engine behind them."""

import re
from html import unescape

import pytest

from console.csp import POLICY
from embedded.http_client import wait_for
from provisioning import services, workflows
from provisioning.backends.engine.view import ViewClient
from provisioning.errors import SearchTooBroad
from provisioning.models import Cluster
from provisioning.workflows import download
from tenants.models import AuditEvent
from tenants.roles import Role
from tests.closing.steps import read_download
from tests.console.pages import page, text_of
from tests.engine_releases import OLDER_RELEASE
from tests.factories import make_person, unique
from tests.provisioning.rows import make_healthy
from tests.views import MODEL, view_engine
from tools.scratch import free_port

__all__ = ["view_engine"]

pytestmark = [pytest.mark.product, pytest.mark.engine]

LISTS = ("overview", "attention", "processes", "instances", "jobs", "timers", "subscriptions", "messages", "repairs")
MARKUP = "<script>alert(1)</script>"


@pytest.fixture
def view(orders, view_engine):
    """The address of the cluster's view."""
    view_engine.serve(make_healthy(orders.row))
    return f"{page('cluster', orders.row.pk)}/view"


@pytest.fixture
def process(view_engine):
    process_id = unique("orders")
    view_engine.deploy(process_id)
    return process_id


@pytest.fixture
def user(browser, alice):
    return browser(alice)


def wait_for_text(user, url, wanted):
    return wait_for(lambda: text if wanted in (text := text_of(user, url)) else None, seconds=60, what=wanted)


def keys_in(text):
    return re.findall(r'/view/instances/(\d+)["?]', text)


def repair(user, url, wanted, **fields):
    response = user.confirm(url, fields)
    assert response.status_code == 302, response.content
    return wait_for_text(user, response["Location"], wanted)


def test_text_from_the_view_is_escaped_and_never_cached(user, view, view_engine):
    process_id, name = unique("orders"), MARKUP.replace("<", "&lt;")
    model = MODEL.format(process_id=process_id, revision=1).replace("<process ", f'<process name="{name}" ')
    model = model.replace('id="work"', f'id="work" name="{name}"')
    view_engine.command("deployments", files={"resources": ("model.bpmn", model)})
    key = view_engine.start(process_id, order=MARKUP, **{MARKUP: [MARKUP] * 9})
    view_engine.command("messages/publication", {"name": MARKUP, "correlationKey": MARKUP, "timeToLive": 60_000})
    poll = {"type": process_id, "worker": MARKUP, "timeout": 60_000, "maxJobsToActivate": 1}
    (job,) = view_engine.command("jobs/activation", poll)["jobs"]
    view_engine.command(f"jobs/{job['jobKey']}/failure", {"retries": 0, "errorMessage": MARKUP})
    own = (f"processes/{process_id}", f"instances/{key}", f"repairs/new/move?instance={key}")
    for path in (*LISTS[:-1], *own):
        response = user.get(f"{view}/{path}")
        text = response.content.decode()
        assert (response.status_code, response["Cache-Control"]) == (200, "no-store"), path
        assert (MARKUP in text, MARKUP in unescape(text), "As of" in text) == (False, True, True), path


def test_the_process_page_shows_the_models_warnings(user, view, view_engine):
    process_id = unique("orders")
    model = MODEL.format(process_id=process_id, revision=1).replace(f'type="{process_id}"', 'type="io.camunda:&lt;b>"')
    view_engine.command("deployments", files={"resources": ("model.bpmn", model)})
    assert (
        "uses the connector &#x27;io.camunda:&lt;b&gt;" in user.get(f"{view}/processes/{process_id}").content.decode()
    )


def test_pages_show_nothing_from_a_gap_as_a_fact(user, view, view_engine, process):
    key = view_engine.start(process)
    view_engine.fail_job(process)
    signs = {
        "overview": "shaded = unknown",
        "processes": '<rect class="unknown"',
        f"processes/{process}": "at least 1 started",
        "instances": ">by <time",
        f"instances/{key}": "now, over ",
        "attention": "The history is incomplete from",
    }
    assert not [sign for path, sign in signs.items() if sign in text_of(user, f"{view}/{path}")]
    with view_engine.missing_history(600):
        assert not [sign for path, sign in signs.items() if sign not in text_of(user, f"{view}/{path}")]
        incidents = text_of(user, f"{view}/overview").partition('id="figure-incidents"')[2].partition("</svg>")[0]
        assert incidents.count('class="incidents"') <= 2


def test_a_viewer_sees_no_variables_and_no_repairs(browser, acorn, user, view, view_engine, process):
    key = view_engine.start(process, iban="DE-secret")
    view_engine.fail_job(process)
    viewer = browser(make_person(acorn, role=Role.VIEWER))
    for path in ("overview", "attention", "instances", f"processes/{process}", f"instances/{key}"):
        assert "repairs/new" in text_of(user, f"{view}/{path}")
        assert not re.search('repairs/new|DE-secret|name="variable"', text_of(viewer, f"{view}/{path}")), path
    assert "DE-secret" in text_of(user, f"{view}/instances/{key}")
    assert keys_in(text_of(viewer, f"{view}/instances?variable=iban")) == []
    for path in (f"new/cancel?instance={key}", "1/stop"):
        assert viewer.post(f"{view}/repairs/{path}").status_code == 403


def test_the_filter_narrows_the_list_and_survives_paging(user, view, view_engine, process):
    keys = [view_engine.start(process, customer={"number": number}) for number in range(52)]
    view_engine.fail_job(process)
    url = f"{view}/processes/{process}"
    assert keys_in(text_of(user, f"{url}?state=incident")) == keys[:1]
    assert keys_in(text_of(user, f"{url}?variable=customer.number>6&variable=customer.number<8")) == [keys[7]]
    assert keys_in(text_of(user, f"{url}?element=check")) == keys_in(text_of(user, f"{url}?started=over-day")) == []
    first = text_of(user, f"{url}?variable=customer.number>0")
    following = unescape(re.search(r'id="next-page" href="([^"#]+)', first)[1])
    assert keys_in(first) + keys_in(text_of(user, url + following)) == keys[:0:-1]


@pytest.mark.parametrize("cursor", ["x", "0_0"])
def test_a_refused_or_empty_page_links_to_the_first_one(user, view, cursor):
    page = text_of(user, f"{view}/messages?name=paid&cursor={cursor}")
    assert f'id="first-page" href="{view}/messages?name=paid"' in page


@pytest.mark.parametrize(
    ("path", "status", "sentence"),
    [
        ("instances?variable==", 200, "is not a condition such as"),
        ("instances?state=asleep", 200, "The filter “state” is not valid"),
        ("messages?cursor=x", 200, "The cursor is not valid"),
        ("instances/7", 404, "The history has no instance 7"),
        ("processes/a/b", 404, "The history has no process"),
        ("repairs/new/cancel?instance=", 400, "not a number"),
        ("repairs/new/cancel?state=ended", 400, "Only open instances"),
        ("repairs/new/cancel?started=never", 400, "The filter “started” is not valid"),
        ("instances?proces=a", 200, "There is no filter “proces”"),
        ("repairs/new/cancel?variables=a=1", 400, "There is no filter “variables”"),
        ("repairs/new/cancel?process=a&process=", 400, "more than once"),
        ("repairs/new/cancel?variable=+", 400, "is empty"),
        ("repairs/new/cancel?selected=true", 400, "No row is selected"),
        ("repairs/new/cancel?variable=id != A-1 and id != A-2", 400, "more than one condition"),
        ("repairs/new/move", 400, "Filter the instances by their process"),
        ("repairs/new/polish", 404, "no such action"),
    ],
)
def test_bad_input_is_explained(user, view, path, status, sentence):
    response = user.get(f"{view}/{path}")
    assert (response.status_code, sentence in response.content.decode()) == (status, True)


def test_a_variable_is_changed_from_its_present_value(user, view, view_engine, process):
    key = view_engine.start(process)
    url = unescape(re.search(r'id="change-1" href="([^"]+)', text_of(user, f"{view}/instances/{key}"))[1])
    assert user.get(url).context["form"]["value"].value() == '"o-1"'
    for value, sentence in (("o-2", "double quotes"), ("NaN", "as JSON"), ("0.12345678901234567891", "more digits")):
        response = user.post(url, {"name": "order", "value": value})
        assert (response.status_code, sentence in response.content.decode()) == (422, True)
    page = repair(user, url, "has succeeded", name="order", value="false", scope_key=key)
    assert '<code id="value-1">false</code>' in page


def test_an_instance_is_moved_and_then_cancelled(user, view, view_engine, process):
    key = view_engine.start(process)
    url = f"{view}/repairs/new/{{}}?instance={key}"
    assert "check: 1 open" in repair(user, url.format("move"), "The move has succeeded", source="work", target="check")
    assert ">Cancelled<" in repair(user, url.format("cancel"), "The cancellation has succeeded")
    assert "This instance has ended" in text_of(user, url.format("cancel"))


def test_a_filters_repair_takes_only_the_instances_that_were_counted(user, view, view_engine, process):
    for _ in range(2):
        view_engine.start(process)
    url = f"{view}/repairs/new/cancel?process={process}"
    confirmation = wait_for_text(user, url, "Cancel 2 instances")
    later = view_engine.start(process)
    counted_at = re.search(r'name="counted_at" value="([^"]+)', confirmation)[1]
    assert "Cancellation of 2 instances" in repair(user, url, ">Done<", counted_at=counted_at)
    assert keys_in(text_of(user, f"{view}/instances?process={process}")) == [later]


def test_a_repair_asks_again_if_more_instances_match_than_it_has_shown(user, view, view_engine, process):
    keys = [view_engine.start(process) for _ in range(2)]
    view_engine.fail_job(process)
    url = f"{view}/repairs/new/cancel?process={process}&state=incident"
    assert 'name="shown_count" value="1"' in text_of(user, url)
    view_engine.fail_job(process)
    refused = user.post(url, {"shown_count": 1, "preview_id": "unidentified"}).content.decode()
    assert "2 instances match now, which is more than the confirmed 1" in refused
    assert 'name="shown_count" value="2"' in refused
    assert keys_in(text_of(user, f"{view}/instances?process={process}")) == keys[::-1]


def test_a_repair_shows_its_conditions_and_instances_and_takes_no_others(user, view, view_engine, process):
    keys = [view_engine.start(process, order=f"A-{number}") for number in range(3)]
    url = f"{view}/repairs/new/cancel?process={process}&variable=order != A-1"
    text = unescape(text_of(user, url))
    assert "The variable “order” is not the text “A-1”" in text
    assert (keys_in(text), re.findall('order: "(.*?)"', text)) == ([keys[0], keys[2]], ["A-0", "A-2"])
    later = view_engine.start(process)
    repair(user, url, ">Done<", preview_id=re.search(r'name="preview_id" value="(\w+)', text)[1])
    assert keys_in(text_of(user, f"{view}/instances?process={process}")) == [later, keys[1]]


def test_each_error_has_its_own_retry_and_rows_can_be_selected(user, view, view_engine, process):
    keys = [view_engine.start(process) for _ in range(2)]
    for message in ("Card declined", "Timeout at bank"):
        view_engine.fail_job(process, message)
    links = re.findall(rf'href="([^"]+{process}&[^"]+)">Retry 1<', text_of(user, f"{view}/attention"))
    declined, timed_out = (text_of(user, unescape(link)) for link in links)
    assert (keys_in(declined), keys_in(timed_out), "by: Card declined" in declined) == (keys[:1], keys[1:], True)
    for path in ("instances", "attention", "jobs"):
        assert keys_in(text_of(user, f"{view}/{path}?process={process}&message=TIMEOUT")) == keys[1:]
    repair(user, f"{view}/repairs/new/cancel?selected=true&process={process}&key={keys[0]}", ">Done<")
    assert keys_in(text_of(user, f"{view}/instances?process={process}")) == keys[1:]


def test_a_repair_lists_its_failures_with_their_reasons(user, view, view_engine, process):
    key = view_engine.start(process)
    target = view_engine.deploy(process)
    url = f"{view}/repairs/new/migrate?process={process}"
    text = repair(user, url, "Done, with failures", definition_key=target, elements="work = late")
    assert keys_in(text) == [key]
    assert "has no counterpart" in text


def test_a_repair_without_failures_opens_on_its_successes(user, view, view_engine, process):
    key = view_engine.start(process)
    assert keys_in(repair(user, f"{view}/repairs/new/cancel?process={process}", ">Done<")) == [key]


def test_summaries_say_what_each_engine_can_tell(user, view, view_engine, process):
    view_engine.start(process)
    view_engine.fail_job(process)
    assert re.search(r"(?s)\d problem.*\d started a minute.*Memory [1-9].*Disk \d", text_of(user, f"{view}/summary"))
    assert text_of(user, f"{view}/capacity").count("<meter") == 2
    assert "Started per 20 minutes" in text_of(user, f"{view}/overview?range=24h")
    Cluster.objects.update(release=OLDER_RELEASE)
    assert "Started per minute" in text_of(user, f"{view}/overview?range=24h")
    assert "Upgrade the cluster" in text_of(user, f"{view}/capacity")
    Cluster.objects.update(endpoint_grpc=f"localhost:{free_port()}")
    assert "No answer" in text_of(user, f"{view}/summary")


def test_a_filtered_list_is_downloaded_whole(user, api, alice, view, view_engine, process, monkeypatch):
    monkeypatch.setattr(download, "PAGE_ITEMS", 1)
    keys = [view_engine.start(process, total=total, due=-total) for total in range(3)]
    view_engine.fail_job(process, "=2+3\n\tat Pay.run")
    query = f"?process={process}&variable=total<2&column=order&column=due&column=nothing"
    link = unescape(re.search('id="download-instances" href="([^"]+)', text_of(user, f"{view}/instances{query}"))[1])
    for client, url in ((user, link), (api(alice), f"/api/v1{view}/instances.csv{query}")):
        table = read_download(client.get(url))
        assert [table[0][f"Variable {name}"] for name in ("order", "due", "nothing")] == ["o-1", "-1", ""]
        rows = [(row["Instance"], row["First error message"]) for row in table]
        assert rows == [(keys[1], ""), (keys[0], "'=2+3\n\tat Pay.run")]
        assert [client.get(url + wrong).status_code for wrong in ("&limit=1", "&variable==")] == [400, 400]


def test_the_finder_keeps_a_process_if_the_search_for_values_gives_up(user, view, process, monkeypatch):
    def query(actor, cluster, path, parameters=None, real=workflows.query, **options):
        if path == "value-matches":
            raise SearchTooBroad("That took too long.")
        return real(actor, cluster, path, parameters, **options)

    monkeypatch.setattr(workflows, "query", query)
    assert f'/processes/{process}"' in text_of(user, f"{view}/matches?q={process}")
    assert "That took too long." in text_of(user, f"{view}/matches?q=A-1")


def test_stop_reaches_the_view(alice, user, view, view_engine, process):
    view_engine.start(process)
    view_engine.fail_job(process)
    progress = user.confirm(f"{view}/repairs/new/retry?process={process}")["Location"]
    assert "Stop batch operation" not in repair(user, f"{progress}/stop", "1 of 1 is finished")
    assert AuditEvent.objects.for_organization(alice.organization.pk).filter(action="cluster.repair_stopped").exists()


def test_pages_explain_an_engine_that_is_down_or_suspended(user, alice, view, orders):
    refresh = {"HX-Request": "true"}
    Cluster.objects.filter(pk=orders.row.pk).update(endpoint_grpc=f"localhost:{free_port()}")
    assert "view-figures" in text_of(user, page("cluster", orders.row.pk))
    assert "cannot reach" in text_of(user, f"{view}/overview")
    assert {user.get(f"{view}/{path}").status_code for path in LISTS[1:]} == {503}
    assert "Not updated" in user.get(f"{view}/instances/1", headers=refresh).content.decode()
    services.suspend_cluster(actor=alice.actor, cluster_id=orders.row.pk)
    assert "suspended" in text_of(user, f"{view}/overview")


def test_pages_name_the_operation_that_restarts_the_engine(user, alice, view, orders):
    Cluster.objects.filter(pk=orders.row.pk).update(endpoint_grpc=f"localhost:{free_port()}")
    services.revoke_access(actor=alice.actor, cluster_id=orders.row.pk)
    for path in ("overview", "instances"):
        text = user.get(f"{view}/{path}").text
        assert ("Restarting: this cluster’s tokens" in text, "operator has to" in text) == (True, False)


def test_the_finder_has_an_instance_of_the_open_cluster_only_if_it_exists(user, view, orders, view_engine, process):
    key = int(view_engine.start(process))
    assert f'action="{view}/find"' in text_of(user, page("cluster", orders.row.pk))
    wait_for_text(user, f"{view}/find?cluster={orders.row.pk}&q={key}", f'href="{view}/instances/{key}"')
    assert keys_in(text_of(user, f"{view}/find?cluster={orders.row.pk}&q={key + 10**9}")) == []


def test_the_finder_has_a_process_for_those_who_may_see_it(user, browser, acorn, view, process):
    query, link = {"q": process.upper()}, f'href="{view}/processes/{process}"'
    response = user.get(f"{view}/find", query)
    assert (link in response.text, response["Cache-Control"]) == (True, "no-store")
    billing = browser(make_person(acorn, role=Role.BILLING))
    assert [link in billing.get(f"{view}/{path}", query).text for path in ("find", "matches")] == [False, False]
    Cluster.objects.update(endpoint_grpc=f"localhost:{free_port()}")
    for path in ("find", "matches"):
        assert "The processes of orders were not searched. Flowplane cannot" in user.get(f"{view}/{path}", query).text


def test_the_finder_offers_a_process_beside_a_cluster_of_that_name(user, view, view_engine):
    view_engine.deploy("order")
    for number in range(12):
        view_engine.deploy(f"busy-{number}")
        view_engine.start(f"busy-{number}")
    assert f"{view}/matches?q=order" in user.get(f"{view}/find?q=order", headers={"HX-Request": "true"}).text
    assert f'href="{view}/processes/order"' in user.get(f"{view}/find?q=order").text


@pytest.mark.parametrize(("typed", "expected"), [("P-31, P-32;", {0, 1}), ('"P-31, P-33"', {2})])
def test_a_pasted_list_of_business_keys_finds_each(user, view, view_engine, process, typed, expected):
    view_engine.request("PUT", f"/view/v1/processes/{process}/business-key", json={"variable": "order"})
    keys = [view_engine.start(process, order=it) for it in ("P-31", "P-32", "P-31, P-33")]
    text = user.get(f"{view}/instances", {"process": process, "business_key": typed}).text
    assert {number for number, key in enumerate(keys) if key in text} == expected


def test_the_limits_show_the_disk_as_the_overview_does(user, view):
    (total,) = re.findall(r"disk uses .* (of .*)\.", user.get(f"{view}/limits").text)
    assert total in user.get(f"{view}/capacity").text


def test_the_finder_asks_each_clusters_view_from_the_organizations_pages(
    user, browser, acorn, charlie, view, view_engine, process
):
    def find(session, query):
        answer = session.get(page("find"), {"q": query}, headers={"HX-Request": "true"}).text
        parts = [session.get(unescape(url)).text for url in re.findall(r'hx-get="([^"]+)"', answer)]
        return re.findall(r'href="([^"]+)"', "".join(parts))

    key, name = view_engine.start(process), unique("Parcels & post")
    monitor = user.post(f"{view}/new-monitor", {"name": name, "type_patterns": "parcel.*"})
    wait_for(lambda: find(user, key) == [f"{view}/instances/{key}"], seconds=60, what="The instance")
    assert find(user, process) == [f"{view}/processes/{process}"]
    assert find(user, name) == [monitor["Location"]]
    assert find(user, int(key) + 10**9) == find(browser(make_person(acorn, role=Role.BILLING)), process) == []
    assert browser(charlie).get(f"{view}/matches", {"q": process}).status_code == 404


def test_only_an_instances_page_may_call_the_readers_decoder(user, view, view_engine, process):
    instance = f"instances/{view_engine.start(process)}"

    def policy_of(path):
        return user.get(f"{view}/{path}")["Content-Security-Policy"]

    assert policy_of(f"{instance}?endpoint=https://codec.example") == POLICY
    user.post(f"{view}/decoder", {"endpoint": "https://codec.example:8443/decode;v=1"})
    assert policy_of(instance) == f"{POLICY}; connect-src 'self' https://codec.example:8443"
    assert {policy_of(path) for path in ("instances", "decoder", f"repairs/new/cancel?process={process}")} == {POLICY}


def test_each_list_says_when_it_has_changed_and_only_then(user, view, view_engine, process):
    view_engine.start(process)
    paths = (*LISTS[1:], f"processes/{process}")
    shown = {path: re.search(r'"Shown-List": "(\w+)"', text_of(user, f"{view}/{path}"))[1] for path in paths}

    def has_changed(path):
        answer = user.get(f"{view}/{path}", headers={"HX-Request": "true", "Shown-List": shown[path]}).text
        assert answer.strip().startswith("<span"), answer
        return "data-poll" not in answer

    # Stalls that earlier tests have caused may still be coming in.
    assert [path for path in paths if path != "attention" and has_changed(path)] == []
    view_engine.start(process)
    view_engine.fail_job(process)
    view_engine.command("messages/publication", {"name": "other", "correlationKey": "o-9", "timeToLive": 60_000})
    user.confirm(f"{view}/repairs/new/cancel?instance={view_engine.start(process)}")
    assert [path for path in paths if not has_changed(path)] == []


@pytest.mark.usefixtures("view")
@pytest.mark.usefixtures("view")
def test_the_engine_names_the_leader_to_a_token_for_the_view(browser, acorn, orders, view_engine, monkeypatch):
    sent, send = [], ViewClient.request
    monkeypatch.setattr(ViewClient, "request", lambda *it, token: sent.append(token) or send(*it, token=token))
    text = text_of(browser(make_person(acorn, role=Role.VIEWER)), page("cluster_nodes", orders.row.pk))
    assert ("Leads </span>1<" in text, ">Running<" in text, "eyJ" in text) == (True, True, False)
    (token,) = sent
    assert view_engine.request("GET", "/v2/topology", token).status_code == 401
