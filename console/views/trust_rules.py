"""The pages that add, change and delete a credential's trust rules."""

from __future__ import annotations

import json
from functools import partial
from typing import Any

from django import forms
from django.conf import settings
from django.contrib import messages
from django.http import HttpRequest, HttpResponse
from django.shortcuts import redirect, render
from django.urls import path
from django.views.decorators.http import require_http_methods

from console.views.common import call_and_redirect, call_service, organization_page, status_of
from console.views.credentials import load_scope
from provisioning.services import trust_rules
from tenants import selectors
from tenants.actor import Actor
from tenants.services.trust_rules import find_rule

_LINES = forms.Textarea(attrs={"rows": 4, "class": "mono", "spellcheck": "false"})


class TrustRuleForm(forms.Form):
    """A trust rule."""

    issuer = forms.CharField(help_text="For GitHub Actions: https://token.actions.githubusercontent.com")
    audience = forms.CharField(help_text="The job or pod requests its token for this audience.")
    claims = forms.CharField(
        widget=_LINES,
        help_text="One name=value on each line, and all must match exactly. "
        "For example repository_id=4711, or sub=system:serviceaccount:shop:worker.",
    )
    jwks = forms.CharField(
        label="Key set",
        required=False,
        widget=_LINES,
        help_text="For an issuer without a public address. On Kubernetes: kubectl get --raw /openid/v1/jwks",
    )

    def clean_claims(self) -> dict[str, str]:
        """Return the claims by name."""
        lines = [line.partition("=") for line in self.cleaned_data["claims"].splitlines() if line.strip()]
        claims = {name.strip(): value.strip().strip('"“”') for name, mark, value in lines if mark}
        if len(claims) < len(lines):
            raise forms.ValidationError("Write one name=value on each line, and each name once.")
        return claims

    def clean_jwks(self) -> Any:
        """Return the parsed key set, or None."""
        try:
            return json.loads(self.cleaned_data["jwks"].removeprefix("\N{BYTE ORDER MARK}") or "null")
        except ValueError, RecursionError:
            raise forms.ValidationError("Paste the whole key set, as JSON.") from None


@require_http_methods(["GET", "POST"])
@organization_page
def rule_edit(request: HttpRequest, actor: Actor, /, **ids: Any) -> HttpResponse:
    """Add or change a rule."""
    context, initial = _load(actor, ids), {"audience": settings.API_URL}
    if rule := context["rule"]:
        initial = {"issuer": rule.issuer, "audience": rule.audience, "jwks": json.dumps(rule.jwks) if rule.jwks else ""}
        initial["claims"] = "\n".join(rule.claim_lines)
    form = TrustRuleForm(request.POST or None, initial=initial)
    save: Any = trust_rules.change_rule if rule else trust_rules.add_rule
    if form.is_valid() and call_service(form, partial(save, actor=actor, **ids, **form.cleaned_data)):
        messages.success(request, "Trust rule saved. Revoke the secrets that no client needs any more.")
        return redirect(context["back_url"])
    return render(request, "console/trust_rules/form.html", context | {"form": form}, status=status_of(form))


@require_http_methods(["GET", "POST"])
@organization_page
def rule_delete(request: HttpRequest, actor: Actor, /, **ids: Any) -> HttpResponse:
    """Ask for confirmation, then delete a rule."""
    context = _load(actor, ids)
    if request.method == "GET":
        return render(request, "console/trust_rules/delete.html", context)
    delete = partial(trust_rules.delete_rule, actor=actor, **ids)
    return call_and_redirect(request, delete, "Trust rule deleted.", context["back_url"])


def _load(actor: Actor, ids: dict[str, Any]) -> dict[str, Any]:
    scope = load_scope(actor, ids.get("cluster_id"))
    credential = selectors.credential(actor, ids["credential_id"], scope.cluster_id)
    rule = find_rule(credential, ids["rule_id"]) if "rule_id" in ids else None
    return {
        "cluster": scope.cluster,
        "credential": credential,
        "rule": rule,
        "back_url": f"{scope.url}/{credential.pk}",
    }


urlpatterns = [
    path(f"{start}/<uuid:credential_id>/trust-rules/{end}", view, name=f"{kind}_{name}")
    for kind, start in (("api_credential", "api-credentials"), ("credential", "clusters/<uuid:cluster_id>/credentials"))
    for name, end, view in (
        ("rule_new", "new", rule_edit),
        ("rule", "<uuid:rule_id>", rule_edit),
        ("rule_delete", "<uuid:rule_id>/delete", rule_delete),
    )
]
