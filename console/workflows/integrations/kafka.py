"""The fields with which a source or an export reaches a Kafka."""

from __future__ import annotations

from itertools import groupby
from typing import Any, Self

from django import forms

from console.forms.headers import SecretLines
from console.workflows.editing import SettingForm
from console.workflows.page import Json
from provisioning.workflows.contract import max_length, members_of

_MEMBERS = members_of("KafkaConnection")
_OTHER_MECHANISMS = [it for it in _MEMBERS["sasl_mechanism"]["examples"] if it.startswith("SCRAM")]
_ADDED = [name for name, member in _MEMBERS.items() if "since" in member]
_SHOWN = ("oauth_scope", "oauth_audience", "aws_region")
# By the member that removes the credentials: a title, and how the names of its fields begin.
_SECTIONS = {
    "username": ("User name and password", ("username", "password", "sasl_mechanism")),
    "oauth_client_id": ("OAuth client", ("oauth_", "sasl_extensions")),
    "aws_access_key_id": ("AWS key for Amazon MSK", ("aws_",)),
    "client_certificate": ("Client certificate and key", ("client_",)),
}
_TEXT = forms.TextInput({"autocomplete": "off", "spellcheck": "false"})
# Browsers would otherwise fill in the member's own password.
_SECRET = forms.PasswordInput({"autocomplete": "new-password"})
# A certificate's file may include its key.
_PEM = SecretLines({"rows": 3, "autocomplete": "off", "spellcheck": "false"})


def _optional(name: str, label: str, help_text: str = "", widget: forms.Widget = _TEXT) -> forms.CharField:
    limit, strip = max_length("KafkaConnection", name), not _MEMBERS[name].get("exact")
    return forms.CharField(
        label=label, max_length=limit, required=False, strip=strip, help_text=help_text, widget=widget
    )


def _find_section(bound: forms.BoundField) -> str:
    return next((key for key, (_, prefixes) in _SECTIONS.items() if bound.name.startswith(prefixes)), "")


def _list_stored(kafka: Json) -> set[str]:
    """Return the sections for which a setting has credentials."""
    logins = {None: [], "OAUTHBEARER": ["oauth_client_id"], "AWS_MSK_IAM": ["aws_access_key_id"]}
    certificates = ["client_certificate"] if "client_certificate_expires_at" in kafka else []
    return {*logins.get(kafka["sasl_mechanism"], ["username"]), *certificates}


class KafkaForm(SettingForm):
    """Its fields have the names that the view expects."""

    removable = SettingForm.removable | {
        **{key: title for key, (title, _) in _SECTIONS.items()},
        "sasl_extensions": "SASL extensions",
        "oauth_ca_certificate": "CA certificate of the token URL",
    }

    bootstrap_servers = forms.CharField(
        max_length=max_length("KafkaConnection", "bootstrap_servers"),
        help_text="One or more, separated by commas. Each broker needs a public address.",
        widget=forms.TextInput(attrs={"autocomplete": "off", "placeholder": "kafka.example.com:9092"}),
        error_messages={"required": "Enter a server."},
    )
    tls = forms.BooleanField(
        label="Use TLS",
        required=False,
        initial=True,
        help_text="Only a network that an operator has allowed can be reached without TLS.",
    )
    ca_certificate = forms.CharField(
        label="CA certificate",
        max_length=max_length("KafkaConnection", "ca_certificate"),
        required=False,
        help_text="In PEM, if no public authority has signed the server’s certificate.",
        widget=forms.Textarea(attrs={"rows": 3, "spellcheck": "false"}),
    )
    username = _optional("username", "User name")
    password = _optional("password", "Password", widget=_SECRET)
    sasl_mechanism = forms.ChoiceField(
        label="SASL mechanism",
        choices=[("", "PLAIN"), *((name, name) for name in _OTHER_MECHANISMS)],
        required=False,
        help_text="How Kafka checks the user name and password.",
    )
    oauth_token_url = _optional("oauth_token_url", "Token URL", "HTTPS, with a public address.")
    oauth_client_id = _optional("oauth_client_id", "Client ID")
    oauth_client_secret = _optional("oauth_client_secret", "Client secret", widget=_SECRET)
    oauth_scope = _optional("oauth_scope", "Scope", "Leave it empty for Azure Event Hubs.")
    oauth_audience = _optional("oauth_audience", "Audience")
    sasl_extensions = _optional(
        "sasl_extensions", "SASL extensions", "Confluent Cloud needs logicalCluster=lkc-…,identityPoolId=pool-…"
    )
    oauth_ca_certificate = _optional("oauth_ca_certificate", "CA certificate of the token URL", "In PEM.", _PEM)
    aws_access_key_id = _optional("aws_access_key_id", "Access key ID", "MSK’s public port for IAM is 9198.")
    aws_secret_access_key = _optional("aws_secret_access_key", "Secret access key", widget=_SECRET)
    aws_session_token = _optional("aws_session_token", "Session token", "Only for a temporary key.", _SECRET)
    aws_region = _optional("aws_region", "AWS region", "By default the region in the servers’ names.")
    client_certificate = _optional("client_certificate", "Client certificate", "In PEM, with its chain.", _PEM)
    client_key = _optional("client_key", "Client key", "In PEM, unless the certificate’s text includes it.", _PEM)
    client_key_password = _optional("client_key_password", "Key password", "Only for an encrypted key.", _SECRET)

    @classmethod
    def read_initial(cls, setting: Json) -> Json:
        kafka: Json = setting.get("destination", setting)["kafka"]
        mechanism = kafka["sasl_mechanism"] if kafka["sasl_mechanism"] in _OTHER_MECHANISMS else ""
        return super().read_initial(setting) | kafka | {"sasl_mechanism": mechanism, "stored": _list_stored(kafka)}

    @classmethod
    def for_editing(cls, data: Any, setting: Json) -> Self:
        form = super().for_editing(data, setting)
        unused = {it.name for it in form if _find_section(it) not in ("", *form.initial["stored"])}
        for name in {*_ADDED} - {*_SHOWN, "client_key_password"}:
            form.fields[name].widget.attrs["placeholder"] = "Unchanged"
        for name in unused:
            form.fields[name].widget.attrs.pop("placeholder", None)
        removed: Any = form.fields["removed"]
        removed.choices = [it for it in removed.choices if it[0] not in unused]
        return form

    def clean(self) -> Json:
        """Leave out the later members that are not used, because release 1.6.0 refuses even empty ones."""
        super().clean()
        touched = {*self.changed_data, *self.cleaned_data.get("removed", ())}
        return {name: it for name, it in self.cleaned_data.items() if name not in _ADDED or name in touched}

    def sections(self) -> list[tuple[str, bool, list[forms.BoundField]]]:
        """Return each run of fields with its title, if it folds, and whether it is open."""
        typed = {_find_section(self[name]) for name in self.changed_data} if self.is_bound else set()
        used = typed | self.initial.get("stored", {"username"})
        groups = groupby(self.visible_fields(), _find_section)
        return [(_SECTIONS[key][0] if key else "", key in used, list(fields)) for key, fields in groups]
