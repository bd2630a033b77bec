"""How a source or an export reaches a Kafka."""

from __future__ import annotations

from typing import Any

from rest_framework import serializers

from tenants.api.base import StrictSerializer

_OPTIONAL: dict[str, Any] = {"required": False, "allow_blank": True}


class KafkaConnection(StrictSerializer):
    """No response has the user name, the password or the certificate."""

    bootstrap_servers = serializers.CharField(max_length=2000, help_text="`HOST:PORT`, separated by commas.")
    tls = serializers.BooleanField(
        required=False, help_text="True by default. False works only in the networks that an operator has allowed."
    )
    ca_certificate = serializers.CharField(
        max_length=20_000, help_text="In PEM. It is trusted instead of the system's authorities.", **_OPTIONAL
    )
    sasl_mechanism = serializers.CharField(
        max_length=100, help_text="`PLAIN`, the default with a user, `SCRAM-SHA-256` or `SCRAM-SHA-512`.", **_OPTIONAL
    )
    username = serializers.CharField(max_length=2000, help_text="For SASL.", **_OPTIONAL)
    password = serializers.CharField(max_length=2000, help_text="For SASL.", trim_whitespace=False, **_OPTIONAL)
