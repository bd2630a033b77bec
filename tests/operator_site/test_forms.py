"""Pressing Enter in a field activates its form's first submit button. On an editable page, that must be Save."""

from html.parser import HTMLParser

import pytest
from django.contrib import admin
from django.db.models.functions import Now
from django.test import Client

from provisioning.models import Region
from tests.factories import sign_in_with_factor
from tests.operator_site.pages import page

pytestmark = [pytest.mark.product, pytest.mark.django_db]


class Forms(HTMLParser):
    """A page's input fields and submit buttons, by the id of the form that a browser assigns them to."""

    def __init__(self, html):
        super().__init__()
        self.fields, self.buttons, self._enclosing = {}, {}, None
        self.feed(html)

    def handle_starttag(self, tag, attrs):
        attributes = dict(attrs)
        form = attributes.get("form", self._enclosing)
        if tag == "form":
            assert self._enclosing is None, "browsers ignore a nested form"
            self._enclosing = attributes.get("id", "")
        elif attributes.get("type", "submit" if tag == "button" else "") in ("submit", "image"):
            self.buttons.setdefault(form, []).append(attributes)
        elif tag == "input":
            self.fields.setdefault(form, {})[attributes.get("name")] = attributes.get("value", "")

    def handle_endtag(self, tag):
        if tag == "form":
            self._enclosing = None


@pytest.mark.parametrize("since", [None, Now()], ids=["open region", "region in maintenance and draining"])
def test_enter_saves_on_every_editable_page(site, cluster, since):
    Region.objects.update(maintenance_since=since, draining_since=since)
    request = site.get("/operator/").wsgi_request
    default_buttons = {}
    for model, model_admin in admin.site._registry.items():
        views = {"add": ()} if model_admin.has_add_permission(request) else {}
        for row in model_admin.get_queryset(request):
            if model_admin.has_change_permission(request, row):
                views["change"] = (row.pk,)
        for view, args in views.items():
            name = f"{model._meta.app_label}_{model._meta.model_name}_{view}"
            default_buttons[name] = Forms(page(site, name, *args)).buttons[f"{model._meta.model_name}_form"][0]

    assert "provisioning_region_change" in default_buttons
    assert {name: button for name, button in default_buttons.items() if button.get("name") != "_save"} == {}


def test_region_actions_submit_their_own_form_with_the_note(operator, region):
    site = Client(enforce_csrf_checks=True)
    sign_in_with_factor(site, operator)
    forms = Forms(page(site, "provisioning_region_change", "pretend"))
    fields, buttons = forms.fields["region-actions"], forms.buttons["region-actions"]
    assert fields.keys() == {"csrfmiddlewaretoken", "note"}
    assert [button["value"] for button in buttons] == ["Start maintenance"]

    question = site.post(buttons[0]["formaction"], fields | {"note": "Until noon."})
    site.post(buttons[0]["formaction"], fields | dict(question.context["hidden"]))

    assert Region.objects.get(pk="pretend").maintenance_note == "Until noon."
