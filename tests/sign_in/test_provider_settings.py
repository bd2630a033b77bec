"""An owner sets up domains and a provider, in the console and by REST."""

from __future__ import annotations

import socket
from socketserver import BaseRequestHandler, UDPServer
from threading import Thread

import pytest
from dns import message, rcode, resolver, rrset

from tenants.models import AuditEvent, Domain
from tenants.services import groups
from tenants.services.federation import domains
from tests.factories import make_person
from tests.sign_in.saml_provider import KEY, SAML, SETTINGS, enter, make_provider
from tests.sign_in.visitor import signed_in_as

pytestmark = pytest.mark.django_db
PROVIDER = "/api/v1/organizations/current/identity-provider"


@pytest.fixture
def zone(monkeypatch):
    """The TXT records of a DNS server on loopback, which replaces the machine's. None is a failure."""
    records = {}

    class Handler(BaseRequestHandler):
        def handle(self):
            reply = message.make_response(message.from_wire(self.request[0]))
            name = reply.question[0].name
            if values := records.get(str(name)[:-1], []):
                reply.answer.append(rrset.from_text(name, 0, "IN", "TXT", *values))
            else:
                reply.set_rcode(rcode.SERVFAIL if values is None else rcode.NXDOMAIN)
            self.request[1].sendto(reply.to_wire(), self.client_address)

    with UDPServer(("127.0.0.1", 0), Handler) as server:
        own = resolver.Resolver(configure=False)
        own.port, own.nameservers = server.server_address[1], ["127.0.0.1"]
        monkeypatch.setattr(resolver, "default_resolver", own)
        Thread(target=server.serve_forever, args=[0.01]).start()
        yield records
        server.shutdown()


def test_a_domain_is_verified_by_its_own_record(alice, charlie, api, browser, zone):
    client = api(alice)
    own, other = (
        it.post("/api/v1/domains", {"name": "Bücher.example"}, "json").json() for it in (client, api(charlie))
    )
    assert own["record_name"] == "_flowplane.xn--bcher-kva.example"
    for values, reason in (([], "no TXT"), (None, "no answer"), ([other["record_value"]], "no TXT")):
        zone[own["record_name"]] = values
        assert reason in client.post(f"/api/v1/domains/{own['id']}/verify").json()["detail"]
    zone[own["record_name"]].append(own["record_value"])
    assert "Domain verified" in browser(alice).post(f"/domains/{own['id']}/verify", follow=True).text
    assert client.post(f"/api/v1/domains/{own['id']}/verify").json()["verified_at"]
    assert AuditEvent.objects.get(action="domain.verified").actor_label == alice.user.email
    for name in (" @bücher.example. ", "https://bücher.example/", "ada@bücher.example"):
        assert client.post("/api/v1/domains", {"name": name}, "json").json()["code"] == "name_taken"
    for name in ("*.corp.example", "com", "a.example, b.example", "192.0.2.1", "a." * 120 + "test", "straße.example"):
        assert client.post("/api/v1/domains", {"name": name}, "json").status_code == 400


def test_only_a_superuser_decides_without_dns(alice, browser):
    corp, reason = make_provider(alice), {"reason": "Ticket 7"}
    client, page = enter(corp, "ada@corp.example").client, f"/operator/tenants/domain/{Domain.objects.get().pk}"
    site = browser(make_person(is_staff=True, is_superuser=True))
    site.post(f"{page}/revoke/", reason)
    assert browser(make_person(is_staff=True)).post(f"{page}/verify/", reason).status_code == 403
    assert (signed_in_as(client), Domain.objects.get().verified_at) == (None, None)
    assert f"{page}/verify/" in site.get(f"{page}/change/").text
    site.post(f"{page}/verify/", reason)
    assert Domain.objects.get().verified_at


def test_the_console_takes_pasted_metadata_and_saves_its_own_form_unchanged(alice, browser, api):
    client, group = browser(alice), groups.create_group(actor=alice.actor, name="Sales")
    metadata = f"""\ufeff <?xml version="1.0" encoding="utf-16"?>
      <EntityDescriptor xmlns="{SAML}:metadata" entityID="urn:corp"><IDPSSODescriptor><KeyDescriptor>
      <X509Certificate xmlns="http://www.w3.org/2000/09/xmldsig#">{KEY["cert"].split("-----")[2]}</X509Certificate>
      </KeyDescriptor><SingleSignOnService Binding="{SAML}:bindings:HTTP-Redirect" Location="https://id.test/sso"/>
      </IDPSSODescriptor></EntityDescriptor>"""
    form = {"name": "Corp ID", "metadata": metadata, "groups_claim": "memberOf", "required_claims": "a = b=c"}
    address = "/identity-provider?protocol=saml"
    assert "Create the group first" in client.post(address, form | {"group_mappings": "a = b"}).text
    assert "Verify a domain first" in client.post(address, form | {"is_required": "on"}).text
    assert (
        "SHA-256" in client.post(address, form | {"group_mappings": "CN=S,DC=c = sales\r\n\nSales"}, follow=True).text
    )
    shown = {it.name: it.value() for it in client.get(address).context["form"] if it.value()}
    assert client.post(address, shown).status_code == 302
    assert not AuditEvent.objects.filter(action="identity_provider.updated").exists()
    saved = api(alice).get(PROVIDER).json()
    assert saved == saved | SETTINGS | {"required_claims": {"a": "b=c"}}
    assert [it["value"] for it in saved["group_mappings"]] == ["CN=S,DC=c", "Sales"]
    assert saved["callback_url"] in client.get(saved["entity_id"]).text
    groups.delete_group(actor=alice.actor, group_id=group.pk)
    assert api(alice).get(PROVIDER).json()["group_mappings"] == []


def test_a_bad_setting_names_its_field_and_changes_nothing(alice, charlie, api):
    make_provider(alice, is_required=True)
    client, foreign = api(alice), groups.create_group(actor=charlie.actor, name="Sales")
    before = client.get(PROVIDER).json()
    for field, value in {
        "certificates": KEY["key"],
        "metadata": "https://id.test/metadata",
        "sign_in_url": "javascript:alert(1)",
        "default_role": "owner",
        "default_limits": {"stages": ["production"]},
        "client_secret": "only for OIDC",
        "issuer": "a" * 1025,
        "required_claims": {str(it): "a" for it in range(21)},
        "group_mappings": [{"value": "a", "group_id": foreign.pk}],
    }.items():
        assert client.patch(PROVIDER, {field: value, "is_required": False}, "json").json()["field"] == field
    for separator in ("\r\n", " ", "\\n"):
        assert client.patch(PROVIDER, {"certificates": KEY["cert"].replace("\n", separator)}, "json").json() == before
    domain = f"/api/v1/domains/{Domain.objects.get().pk}"
    assert [client.delete(it).status_code for it in (domain, PROVIDER, domain)] == [409, 204, 204]


def test_a_silent_name_server_gets_a_clear_error(alice, api, zone, monkeypatch):
    monkeypatch.setattr(domains, "DNS_SECONDS", 0.1)
    domain = api(alice).post("/api/v1/domains", {"name": "corp.example"}, "json").json()
    with socket.socket(type=socket.SOCK_DGRAM) as silent:
        silent.bind(("127.0.0.1", 0))
        resolver.default_resolver.port = silent.getsockname()[1]

        response = api(alice).post(f"/api/v1/domains/{domain['id']}/verify")

    assert "DNS gave no answer" in response.text


def test_a_new_provider_proposes_no_cluster_for_new_members(alice, browser):
    form = browser(alice).get("/identity-provider?protocol=saml").context["form"]

    assert form["is_limited"].value()
    assert form["stages"].value() == []
