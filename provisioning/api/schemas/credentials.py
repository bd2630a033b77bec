"""Responses with a cluster's new secret."""

from __future__ import annotations

from typing import Any

from rest_framework import serializers

from tenants.api.serializers import NewCredentialShape, NewSecretShape


class _Environment(serializers.Serializer[Any]):
    env = serializers.DictField(
        child=serializers.CharField(allow_null=True),
        allow_null=True,
        help_text="A client's environment variables, with paths on the Flowplane host. Null without an endpoint.",
    )
    env_files = serializers.DictField(
        child=serializers.CharField(),
        allow_null=True,
        help_text="Format -> env file, including this secret. Null without an endpoint, and in a replayed response.",
    )
    notice = serializers.CharField(
        required=False, help_text="Only in a replayed response: explains why the secret is omitted."
    )


class NewClusterCredentialSchema(NewCredentialShape, _Environment):
    """A cluster's new credential with its secret, which is shown only once."""


class NewClusterSecretSchema(NewSecretShape, _Environment):
    """A second secret, which is shown only once."""
