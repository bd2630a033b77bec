"""The fields with which a source or an export reaches a Kafka."""

from __future__ import annotations

from django import forms

from console.workflows.editing import SettingForm
from console.workflows.page import Json
from provisioning.workflows.contract import max_length, members_of

_DEFAULT_MECHANISM, *_OTHER_MECHANISMS = members_of("KafkaConnection")["sasl_mechanism"]["examples"]


class KafkaForm(SettingForm):
    """Its fields have the names that the view expects."""

    removable = SettingForm.removable | {"username": "User name and password"}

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
        help_text="Only a network that an operator has allowed can be reached without it.",
    )
    ca_certificate = forms.CharField(
        label="CA certificate",
        max_length=max_length("KafkaConnection", "ca_certificate"),
        required=False,
        help_text="In PEM, if no public authority has signed the server’s certificate.",
        widget=forms.Textarea(attrs={"rows": 3, "spellcheck": "false"}),
    )
    username = forms.CharField(
        label="User name",
        max_length=max_length("KafkaConnection", "username"),
        required=False,
        widget=forms.TextInput(attrs={"autocomplete": "off"}),
    )
    # Browsers would otherwise fill in the member's own password.
    password = forms.CharField(
        max_length=max_length("KafkaConnection", "password"),
        required=False,
        strip=False,
        widget=forms.PasswordInput({"autocomplete": "new-password"}),
    )
    sasl_mechanism = forms.ChoiceField(
        label="SASL mechanism",
        choices=[("", _DEFAULT_MECHANISM), *((name, name) for name in _OTHER_MECHANISMS)],
        required=False,
        help_text="How Kafka checks the user name and password.",
    )

    @classmethod
    def read_initial(cls, setting: Json) -> Json:
        kafka: Json = setting.get("destination", setting)["kafka"]
        mechanism = kafka["sasl_mechanism"] if kafka["sasl_mechanism"] in _OTHER_MECHANISMS else ""
        return super().read_initial(setting) | kafka | {"sasl_mechanism": mechanism}
