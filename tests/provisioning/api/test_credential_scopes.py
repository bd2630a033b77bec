"""Who may give a cluster's credential which scopes, and what Flowplane exchanges with the engine's nodes."""

import json
from datetime import timedelta
from urllib.parse import parse_qs
from uuid import uuid4

import pytest
from django.db.models.functions import Now
from django.utils import timezone
from flowplane_engine.node.routes.control_routes import list_routes
from flowplane_engine.protocol.requests import Scope
from flowplane_engine.view.routes import VIEW_TABLE
from joserfc import jws

from provisioning.backends.engine.client import NodeResponse
from provisioning.domain.spec import ObservedCluster, ObservedNode
from provisioning.models import Cluster
from provisioning.planner import RemoveCluster, RetireNodes
from provisioning.reconciler import engine_access
from provisioning.workflows.audit_rules import RULES
from tenants import tokens
from tenants.cluster_scopes import CLUSTER_SCOPES, KNOWN_SCOPES, WORKER_SCOPES
from tenants.models import Audience, AuditEvent, Credential, CredentialSecret
from tenants.roles import Role
from tenants.services.revocations import list_revocations, revoke_expired
from tenants.tokens.issuing import issue_for
from tests.automation import RULE
from tests.factories import make_person
from tests.periodic_jobs import JOBS
from tests.provisioning.api.conftest import CLUSTERS

pytestmark = pytest.mark.django_db


class Credentials:
    def __init__(self, client, cluster):
        self.client, self.url = client, f"{CLUSTERS}/{cluster.pk}/credentials"

    def create(self, **body):
        return self.client.post(self.url, {"name": uuid4().hex, **body}, format="json").json()

    def change(self, credential, **body):
        return self.client.patch(f"{self.url}/{credential['id']}", body, format="json").status_code

    def rotate(self, credential):
        return self.client.post(f"{self.url}/{credential['id']}/secrets").status_code


class Node:
    """A management interface whose responses can get lost."""

    def __init__(self):
        self.through, self.changes, self.lost = 0, [], "nothing"

    def request(self, method, path, *, timeouts):
        if path.startswith(self.lost):
            return None
        query = parse_qs(path.partition("?")[2])
        self.through = int(query.get("through", [self.through])[0])
        self.changes = [] if "ids" in query else self.changes
        return NodeResponse(200, json.dumps({"revoked_through": self.through, "items": self.changes}).encode())


@pytest.fixture
def node(region):
    region.reach_node = lambda *_: reached
    return (reached := Node())


@pytest.fixture
def owner(api, alice, cluster):
    return Credentials(api(alice), cluster)


@pytest.fixture
def developer(api, alice, cluster):
    return Credentials(api(make_person(alice.organization, role=Role.DEVELOPER)), cluster)


@pytest.fixture
def pipeline(bearer, alice, cluster):
    scopes = ("clusters:read", "credentials:read", "credentials:write")
    return Credentials(bearer(alice, *scopes), cluster)


def claims_of(credential, *scopes):
    tokens.ensure_signing_key()
    client = {name: credential[name] for name in ("client_id", "client_secret")}
    issued = tokens.issue_token(**client, audience="", source_address="", scopes=scopes)
    assert issued.scope == ""
    return json.loads(jws.extract_compact(issued.access_token.encode()).payload)


def test_no_earlier_release_takes_a_scoped_credential_for_an_unrestricted_one(owner, cluster):
    worker, narrowed = owner.create(scopes=[" jobs:work", *WORKER_SCOPES]), owner.create()
    assert (worker["scopes"], narrowed["scopes"]) == (list(WORKER_SCOPES), [])
    assert claims_of(narrowed)["aud"] == [f"{cluster.pk}/1"]
    assert claims_of(worker, "jobs:work", "Zeebe", "another")["scope"] == "jobs:work"
    assert owner.change(narrowed, scopes=["jobs:work"]) == 200
    for credential in (worker, narrowed):
        assert claims_of(credential)["aud"] == [f"{cluster.pk}/1/scoped"]
        assert not CredentialSecret.objects.filter(digest=tokens.digest(credential["client_secret"])).exists()
    for scopes in ([], None, ["clusters:read"], "jobs:work"):
        assert (owner.create(scopes=scopes)["status"], owner.change(worker, scopes=scopes)) == (400, 400)


def test_nobody_grants_a_right_over_the_view_that_they_lack(owner, developer, pipeline):
    assert developer.create()["scopes"] == sorted(CLUSTER_SCOPES.keys() - {"data:erase"})
    own = pipeline.create()
    assert set(own["scopes"]) == {*WORKER_SCOPES, "models:delete"} - {"instances:read"}
    assert pipeline.create(scopes=["variables:read"])["permission"] == "variables:read"
    assert (pipeline.change(own, scopes=["workflows:write"]), pipeline.rotate(own)) == (403, 201)
    strong, tomorrow = owner.create(), timezone.now() + timedelta(days=1)
    assert pipeline.change(strong, is_disabled=True, expires_at=tomorrow) == 200
    assert pipeline.rotate(strong) == 403
    for body in ({"is_disabled": False}, {"expires_at": None}, {"expires_at": tomorrow + timedelta(days=1)}):
        assert pipeline.change(strong, **body) == 403
    assert (pipeline.change(strong, scopes=["jobs:work"], is_disabled=False), pipeline.rotate(strong)) == (200, 201)


def test_a_developer_keeps_an_unrestricted_credential_going_without_gaining_erasure(owner, developer, cluster):
    rotated, enabled, extended = (owner.create(expires_at=timezone.now() + timedelta(days=1)) for _ in range(3))
    assert (developer.rotate(rotated), developer.change(extended, expires_at=None)) == (201, 200)
    erasing = owner.create()
    assert (owner.change(erasing, scopes=list(CLUSTER_SCOPES)), developer.rotate(erasing)) == (200, 403)
    assert list_revocations(cluster.pk) == []
    assert [developer.change(enabled, is_disabled=it) for it in (True, False)] == [200, 200]
    for credential in (rotated, enabled, extended):
        assert CLUSTER_SCOPES.keys() - claims_of(credential)["scope"].split() == {"data:erase"}
        assert AuditEvent.objects.filter(target_id=credential["id"], changes__scopes__0=[]).count() == 1
    # It also works after a rollback of Flowplane.
    assert CredentialSecret.objects.filter(digest=tokens.digest(developer.create()["client_secret"])).exists()


def test_tokens_are_revoked_once_when_a_shortened_expiry_comes(owner, cluster):
    worker = owner.create()
    owner.change(worker, expires_at=timezone.now() + timedelta(hours=1))
    revoke_expired()
    assert list_revocations(cluster.pk) == []
    Credential.objects.filter(pk=worker["id"]).update(expires_at=Now())
    revoke_expired()
    assert (
        JOBS["expired_credentials"].is_due(),
        JOBS["revocation_delivery"].is_due(),
        owner.change(worker, expires_at=None),
    ) == (False, True, 200)
    assert list_revocations(cluster.pk) == [(worker["client_id"], claims_of(worker)["rev"])]


def test_a_changed_trust_rule_revokes_only_its_own_earlier_tokens(owner, cluster):
    worker = owner.create()
    url = f"{owner.url}/{worker['id']}/trust-rules"
    rule = owner.client.post(url, RULE, format="json").json()["id"]
    owner.client.patch(f"{url}/{rule}", {"claims": {"repository_id": "8"}}, format="json")
    assert "rev" not in claims_of(worker)
    token = issue_for(CredentialSecret.objects.get(pk=rule), "", (), "", 60).access_token
    assert list_revocations(cluster.pk) == [(rule, json.loads(jws.extract_compact(token.encode()).payload)["rev"])]


def test_an_earlier_release_takes_no_scopes(owner, developer, pipeline, cluster):
    Cluster.objects.filter(pk=cluster.pk).update(previous_release="1.6.0", is_rolling_out=True)
    assert "has finished" in owner.create(scopes=["jobs:work"])["detail"]
    Cluster.objects.filter(pk=cluster.pk).update(release="1.6.0", previous_release=None, is_rolling_out=False)
    assert "Upgrade the cluster to 1.7.0" in owner.create(scopes=["jobs:work"])["detail"]
    assert "upgrade the cluster to 1.7.0" in pipeline.create()["detail"]
    created = developer.create()
    assert (created["scopes"], developer.rotate(created), owner.change(created, scopes=["jobs:work"])) == ([], 201, 409)


def test_the_engine_demands_of_a_credential_what_flowplane_demands_of_a_member():
    needs = {name: rule.needs.replace("clusters:delete", "data:erase") for name, rule in RULES.items() if rule.needs}
    routes = [*VIEW_TABLE.routes, *list_routes()]
    assert needs == {route.handler.__name__: route.credential_needs for route in routes if route.credential_needs}
    assert set(Scope) - {"credential", "tasks:work"} == KNOWN_SCOPES.keys()


def test_a_revocation_is_sent_until_the_node_has_it_and_again_to_a_new_node(owner, cluster, region, node):
    worker = owner.create(scopes=["jobs:work"])
    owner.change(worker, scopes=WORKER_SCOPES)
    assert not JOBS["revocation_delivery"].is_due()
    owner.change(worker, scopes=["jobs:work"])
    number = claims_of(worker)["rev"]
    assert list_revocations(cluster.pk) == [(worker["client_id"], number)]

    node.lost = "revocations"
    engine_access.deliver_due()
    assert Audience.objects.exclude(delivery_due_at=None).update(delivery_due_at=Now()) == 1
    node.lost = "nothing"
    engine_access.deliver_due()
    assert (node.through, Audience.objects.get(pk=cluster.pk).delivery_due_at) == (number, None)

    node.through, observed = 0, ObservedCluster(nodes=(ObservedNode(0, revoked_through=0),))
    engine_access.sync_nodes(Cluster.objects.get(pk=cluster.pk), region, observed)
    assert node.through == number


def test_continuing_without_lost_data_is_audited_without_a_credential(cluster, region, node):
    texts = {"operation": "continue_after_loss", "setting_id": "", "client_id": ""}
    node.changes = [{"id": uuid4().hex, "at": 0, "is_confirmed": True, **texts}]

    engine_access.sync_nodes(cluster, region, ObservedCluster(nodes=(ObservedNode(0, unaudited_changes=1),)))

    assert AuditEvent.objects.get(action="cluster.continued_after_loss").actor_kind == "system"


def test_a_change_is_audited_once_and_without_the_nodes_text(owner, cluster, region, node):
    worker, observed = owner.create(), ObservedCluster(nodes=(ObservedNode(0, unaudited_changes=1),))
    texts = {"operation": "canary", "setting_id": "canary", "client_id": worker["client_id"]}
    node.changes = [{"id": uuid4().hex, "at": 0, "is_confirmed": False, **texts}]
    for lost in ("changes/delete", "nothing"):
        node.lost = lost
        engine_access.sync_nodes(cluster, region, observed)

    event = AuditEvent.objects.get(actor_id=worker["id"], organization=cluster.organization_id)
    assert (event.action, event.changes.keys(), node.changes) == (
        "cluster.setting_changed",
        {"made_at", "confirmed"},
        [],
    )


def test_a_node_is_asked_before_it_goes_whatever_its_status_said(owner, cluster, region, node):
    texts = {"operation": "create_export", "setting_id": "", "client_id": ""}
    claims_of(owner.create())
    observed = ObservedCluster(nodes=(ObservedNode(0, revoked_through=0),))
    for collect in (
        lambda: engine_access.collect_before(RemoveCluster(), cluster, region, observed),
        lambda: engine_access.collect_before(RetireNodes((0,)), cluster, region, observed),
        lambda: engine_access.collect_unobserved(cluster, region, ObservedCluster(exists=True)),
    ):
        node.changes = [{"id": uuid4().hex, "at": 0, "is_confirmed": True, "covers_repeats": True, **texts}]
        collect()
    assert AuditEvent.objects.filter(action="cluster.export_created", changes__has_key="repeats_omitted").count() == 3


def test_changes_keep_their_order(cluster, region, node):
    texts = {"operation": "create_export", "setting_id": "", "client_id": "", "is_confirmed": True}
    node.changes = [{"id": uuid4().hex, "at": second * 1000, **texts} for second in range(20)]
    engine_access.sync_nodes(cluster, region, ObservedCluster(nodes=(ObservedNode(0, unaudited_changes=20),)))
    events = AuditEvent.objects.filter(action="cluster.export_created").order_by("at", "id")
    times = [it.changes["made_at"][1] for it in events]
    assert (len(times), times) == (20, sorted(times))
