"""Query parameters. A handler declares its own with `accepts`, and all others are refused."""

from __future__ import annotations

import unicodedata
from typing import Any

from django.http import QueryDict
from rest_framework import serializers

from common.errors import InvalidRequest
from tenants.paging import DEFAULT_LIMIT, MAX_LIMIT
from tenants.roles import Role

# These ask for what happens anyway, so they are true of a handler that does not declare them.
_IMPLIED = {("dry_run", "false"), ("format", "json")}


class Flag(serializers.BooleanField):
    """Exactly `true` or `false`: a switch that guards a deletion is never guessed."""

    def __init__(self, help_text: str) -> None:
        super().__init__(default=False, help_text=help_text)

    def to_internal_value(self, data: Any) -> bool:
        """The switch's position."""
        if data not in ("true", "false"):
            raise InvalidRequest(f"{self.field_name} is either true or false.", field=self.field_name)
        return bool(data == "true")


class Choice(serializers.ChoiceField):
    """An optional parameter whose refusal lists the choices."""

    def __init__(self, words: Any, **options: Any) -> None:
        choices = [str(word) for word in words]
        messages = {"invalid_choice": f"Choose one of: {', '.join(choices)}."}
        super().__init__(choices, required=False, error_messages=dict(messages), **options)


class Query(serializers.Serializer[Any]):
    """No parameters; subclasses add theirs."""

    @classmethod
    def read(cls, given: QueryDict) -> dict[str, Any]:
        """The validated parameters. Raises `InvalidRequest` or `ValidationError` naming the first wrong one."""
        query = cls(data=given.dict())
        for name, values in given.lists():
            if name not in query.fields and (name, values[0]) not in _IMPLIED:
                raise InvalidRequest(_unknown(name, list(query.fields)), field=name)
            if len(values) > 1:
                raise InvalidRequest(f"The query parameter “{name}” is given more than once.", field=name)
        query.is_valid(raise_exception=True)
        return dict(query.validated_data)


def _unknown(name: str, known: list[str]) -> str:
    if name == "dry_run":
        return "This request has no dry run, so “dry_run” is refused. Nothing was changed."
    return f"This request has no query parameter “{name}”. Known ones: {', '.join(known) or 'none'}."


class PageQuery(Query):
    """One page of a list. Every field that a subclass adds is a filter."""

    limit = serializers.IntegerField(min_value=1, max_value=MAX_LIMIT, default=DEFAULT_LIMIT)
    cursor = serializers.CharField(default="", allow_blank=True, help_text="`next_cursor` of the page before.")


class NameQuery(PageQuery):
    """A list of things that have names."""

    name = serializers.CharField(required=False, help_text="The whole name; case matters.")

    def validate_name(self, name: str) -> str:
        """The spelling in which names are stored."""
        return unicodedata.normalize("NFC", name)


class MemberQuery(PageQuery):
    """The list of members."""

    email = serializers.EmailField(required=False, source="user__email__iexact")
    role = Choice(Role)


class InvitationQuery(PageQuery):
    """The list of invitations."""

    email = serializers.EmailField(required=False, source="email__iexact")
    role = Choice(Role)


class AuditQuery(PageQuery):
    """The list of audit events."""

    action = serializers.CharField(required=False, help_text="Such as `credential.created`.")
    actor_id = serializers.CharField(required=False)
    target_id = serializers.CharField(required=False)
