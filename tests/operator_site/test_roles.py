"""What each operator role can change. The routes come from the URL resolver, so that none is missed."""

import re
from uuid import uuid4

import pytest
from django.contrib import admin

from tenants.admin.display import page_of
from tenants.models import User
from tests.architecture.conftest import rolled_back
from tests.architecture.routes import all_routes
from tests.operator_site.operators import ALL_ROLES, sign_in
from tests.operator_site.pages import change

pytestmark = pytest.mark.django_db

ROLES = ("viewer", *ALL_ROLES)
NO_INLINES = {"memberships-TOTAL_FORMS": 0, "memberships-INITIAL_FORMS": 0}
# The first match wins.
WRITERS = {
    r"\w+/\w+/<path:object_id>/$|.*/hand-over/|tenants/domain/": (),
    "password_change/|tenants/operatortoken/": ROLES,
    ".*/actions/(resize|upgrade|move|recover|continue|continue-without-erasures)/|provisioning/region/": ("fleet",),
    ".*/actions/(reserve-region|end-reservation|confine|lift-confinement)/": ("fleet",),
    ".*/actions/(close|undo-closure)/": ("support",),
    ".*/actions/change-plan/": ("billing",),
    ".*/actions/(approve|withdraw-approval|hold-case|release-case)/": ("support", "billing"),
    ".*/actions/|provisioning/(operation|announcement)/|.*/(reconcile|logs)/": ("support", "fleet"),
    "billing/limitexception/": ("support", "billing"),
    "billing/.": ("billing",),
    "provisioning/.": ("fleet",),
    "tenants/.": ("support",),
    "": (),
}


def writers_of(path):
    return next(roles for pattern, roles in WRITERS.items() if re.match(pattern, path.removeprefix("/operator/")))


@pytest.mark.product
@pytest.mark.parametrize("role", ROLES)
def test_every_route_refuses_a_change_by_other_roles(role):
    site = sign_in(role)
    routes = [route for route in all_routes("/operator/") if not re.search(r"\(|/log(in|out)/", route.pattern)]
    assert len(routes) > 150
    for route in routes:
        if role != "viewer" and route.pattern.endswith(("/history/", "<path:object_id>/")):
            continue  # these change nothing
        with rolled_back():
            response = site.post(route.address(dict.fromkeys(route.parameters, str(uuid4())) | {"node_id": "0"}))
        is_refused = response.status_code == 403 and bool(re.search("operator role|Only a superuser", response.text))
        assert is_refused is (role not in writers_of(route.pattern)), route.pattern


@pytest.mark.parametrize("role", ROLES)
def test_every_page_is_readable_and_offers_its_form_only_to_its_roles(role):
    request = sign_in(role).get("/operator/").wsgi_request
    for model, page in admin.site._registry.items():
        may_write = role in writers_of(f"{model._meta.app_label}/{model._meta.model_name}/")
        assert page.has_view_permission(request)
        for verb in ("add", "change", "delete"):
            assert getattr(page, f"has_{verb}_permission")(request) is (may_write and getattr(page, f"may_{verb}")), (
                model
            )


def test_only_a_superuser_changes_an_operator_who_is_signed_out_on_gaining_a_role(site, operator):
    support = sign_in("support")
    for user in (support.user, operator):
        assert support.post(page_of(user), {"operator_roles": ALL_ROLES, **NO_INLINES}).status_code == 403
    User.objects.filter(pk=operator.pk).update(is_superuser=True)
    for roles, status in (([], 200), (["fleet"], 302)):
        assert not change(site, support.user, operator_roles=roles, **NO_INLINES)
        assert User.objects.get(pk=support.user.pk).roles_in_force == {"viewer", *roles}
        assert support.get("/operator/").status_code == status


def test_a_viewer_gets_no_actions_and_can_sign_out(cluster):
    viewer = sign_in()
    assert "/actions/" not in viewer.get(page_of(cluster)).text
    viewer.post("/operator/logout/")
    assert viewer.get("/operator/").status_code == 302
