"""Edits, pauses and resumes a webhook, an export or a source, and rotates its secret."""

from __future__ import annotations

from typing import Any, ClassVar, Self

from django import forms
from django.contrib import messages
from django.http import HttpResponse
from django.shortcuts import redirect

from common.errors import ControlPlaneError, StaleGeneration
from console.forms.headers import SecretLines
from console.views.common import status_of
from console.workflows.page import Json, ViewPage
from console.workflows.probes import redirect_with_probe
from provisioning.domain.releases import is_at_least
from provisioning.workflows.contract import max_length, members_of

_LISTS = {"webhook": "alerts", "export": "exports", "source": "sources", "sender_key": "sender_keys"}
_WORDS = {"webhook": "channel", "sender_key": "sender key"}
# No response has these, so their fields begin empty.
_AWS_KEY = ("aws_access_key_id", "aws_secret_access_key", "aws_session_token")
_UNSHOWN = (*_AWS_KEY, "url", "username", "password", "api_key", "routing_key", "headers", "ca_certificate")
_FIXED = ("start", "includes_history")
_STALE = "Somebody has changed this since you opened the form, so nothing was saved. Go back, and open the form again."


def url_field(request: str, help_text: str) -> forms.CharField:
    """Return the field for the `url` of a request in the view's contract."""
    return forms.CharField(
        label="URL",
        max_length=max_length(request, "url"),
        help_text=help_text,
        widget=forms.TextInput(attrs={"autocomplete": "off", "inputmode": "url", "placeholder": "https://"}),
        error_messages={"required": "Enter a URL."},
    )


class SettingForm(forms.Form):
    """Creates a setting, or edits one.

    Attributes:
        removable: the labels of the fields whose stored value may be removed, if the form has them.
        requests: the objects of the view's contract whose later members `fit_release` removes.
    """

    removable: ClassVar[dict[str, str]] = {"ca_certificate": "CA certificate", "headers": "Headers"}
    requests: ClassVar[tuple[str, ...]] = ()

    @classmethod
    def read_initial(cls, setting: Json) -> Json:
        """Return the fields' values for a response of the view."""
        return setting | {"processes": ", ".join(setting.get("processes", ()))}

    @classmethod
    def for_editing(cls, data: Any, setting: Json) -> Self:
        """Return the form for a setting that exists."""
        form = cls(data, initial=cls.read_initial(setting))
        for name, field in form.fields.items():
            if name in _UNSHOWN:
                field.required, field.widget.attrs["placeholder"] = False, "Unchanged"
            elif name in _FIXED:
                field.disabled, field.widget = True, forms.HiddenInput()
        if choices := {name: label for name, label in cls.removable.items() if name in form.fields}:
            form.fields["removed"] = forms.MultipleChoiceField(
                label="Remove what is stored", choices=choices, required=False, widget=forms.CheckboxSelectMultiple
            )
        return form

    def fit_release(self, release: str) -> None:
        """Remove the fields that this engine release lacks."""
        for request in self.requests:
            for name, member in members_of(request).items():
                if "since" in member and not is_at_least(release, member["since"]):
                    self.fields.pop(name, None)

    def list_cleared(self) -> list[str]:
        """Return the labels of the secrets that were typed, and that a refused form does not send back."""
        return [
            str(it.label) for it in self if it.data and isinstance(it.field.widget, forms.PasswordInput | SecretLines)
        ]

    def as_request(self) -> Json:
        """Return the body for a creation."""
        return dict(self.cleaned_data)

    def as_change(self) -> Json:
        """Return the body for a change. It lacks the untouched fields, which may not show all that a program set."""
        touched = {*self.changed_data, *self.cleaned_data.pop("removed", ())}

        def select(members: Json) -> Json:
            groups = {key: select(it) for key, it in members.items() if key not in self.fields and isinstance(it, dict)}
            return {key: groups.get(key, it) for key, it in members.items() if key in touched or groups.get(key)}

        return select(self.as_request())


def read_etag(page: ViewPage, setting: Json) -> str | None:
    """Return the ETag that a setting had when its form was opened. An engine before 1.7.0 has none."""
    return page.request.POST.get("etag") or setting.get("etag")


def explain(error: ControlPlaneError) -> str:
    """Return what a form says about a refused change."""
    return _STALE if isinstance(error, StaleGeneration) else error.message


def edit(page: ViewPage, noun: str, setting: Json, form_class: type[SettingForm], address: str) -> HttpResponse:
    """Show or save a setting's form."""
    form = form_class.for_editing(page.request.POST if page.request.method == "POST" else None, setting)
    form.fit_release(page.cluster.situation.release)
    context = _describe(page, noun, setting, address)
    if form.is_valid():
        try:
            saved = page.change(f"change_{noun}", setting["id"], body=form.as_change(), if_match=context["etag"])
        except ControlPlaneError as error:
            form.add_error(None, explain(error))
        else:
            messages.success(page.request, f"The {context['noun']} was saved.")
            return redirect_with_probe(page, context["list_url"], saved)
    return page.render("setting_edit", context | {"form": form}, status_of(form))


def set_paused(page: ViewPage, noun: str, setting_id: str) -> HttpResponse:
    """Pause or resume a setting."""
    is_paused = page.request.POST.get("is_paused") != "false"
    saved = page.change(f"change_{noun}", setting_id, body={"is_paused": is_paused})
    messages.success(page.request, f"The {_WORDS.get(noun, noun)} was {'paused' if is_paused else 'resumed'}.")
    return redirect_with_probe(page, page.url(_LISTS[noun]), saved)


def rotate_secret(page: ViewPage, noun: str, setting: Json, address: str, **shown: Any) -> HttpResponse:
    """Confirm a rotation, and show the new secret once. The ETag keeps a reload from replacing that secret."""
    context = _describe(page, noun, setting, address)
    if page.request.method != "POST":
        return page.render("setting_rotate", context)
    try:
        rotated = page.change(f"rotate_{noun}_secret", setting["id"], if_match=context["etag"])
    except StaleGeneration:
        messages.error(page.request, f"The {noun} has changed since you opened the page, so its secret stays as it is.")
        return redirect(context["list_url"])
    return page.render(f"{noun}_secret", {noun: rotated, **shown})


def _describe(page: ViewPage, noun: str, setting: Json, address: str) -> Json:
    listed = {"list_url": page.url(_LISTS[noun])}
    return {"noun": _WORDS.get(noun, noun), "address": address, "etag": read_etag(page, setting), **listed}
