"""Query parameters. A handler declares its own with `accepts`, and all others are refused."""

from __future__ import annotations

import unicodedata
from typing import Any

from django.http import QueryDict
from rest_framework import serializers

from common.errors import InvalidRequest
from tenants.api.times import InstantField
from tenants.paging import DEFAULT_LIMIT, MAX_LIMIT
from tenants.roles import Role

# These values request the default behaviour, so every handler accepts them without declaring them.
_IMPLIED = {("dry_run", "false"), ("format", "json")}


class Flag(serializers.BooleanField):
    """Accepts only `true` or `false`, because a flag that guards a deletion must not be guessed."""

    def __init__(self, help_text: str) -> None:
        super().__init__(default=False, help_text=help_text)

    def to_internal_value(self, data: Any) -> bool:
        """Parse the flag."""
        if data not in ("true", "false"):
            raise InvalidRequest(f"{self.field_name} must be either true or false.", field=self.field_name)
        return bool(data == "true")


class ChoiceParameter(serializers.ChoiceField):
    """An optional parameter whose error message lists the choices."""

    def __init__(self, values: Any, **options: Any) -> None:
        choices = [str(value) for value in values]
        messages = {"invalid_choice": f"Choose one of: {', '.join(choices)}."}
        super().__init__(choices, required=False, error_messages=dict(messages), **options)


class ChoicesParameter(serializers.ListField):
    """An optional parameter that may be repeated. Its `source` is a lookup with `__in`."""

    def __init__(self, values: Any, source: str) -> None:
        super().__init__(
            child=ChoiceParameter(values), source=source, required=False, help_text="Repeat it for several."
        )

    def run_child_validation(self, data: Any) -> list[Any]:
        """Report an error without its position, because programs expect the parameter's plain name."""
        return [self.child.run_validation(it) for it in data]


class Query(serializers.Serializer[Any]):
    """Base class for query parameters. It accepts none itself."""

    @classmethod
    def read(cls, parameters: QueryDict) -> dict[str, Any]:
        """Return validated parameters. Raises `InvalidRequest` or `ValidationError` naming the first invalid one."""
        data: dict[str, Any] = parameters.dict()
        query = cls(data=data)
        for name, values in parameters.lists():
            if name not in query.fields and (name, values[0]) not in _IMPLIED:
                raise InvalidRequest(_unknown_parameter_message(name, list(query.fields)), field=name)
            if isinstance(query.fields.get(name), serializers.ListField):
                data[name] = values
            elif len(values) > 1:
                raise InvalidRequest(f"The query parameter “{name}” is given more than once.", field=name)
        query.is_valid(raise_exception=True)
        return dict(query.validated_data)


def _unknown_parameter_message(name: str, known: list[str]) -> str:
    if name == "dry_run":
        return "This request does not support “dry_run”. Nothing was changed."
    return f"Unknown query parameter “{name}”. Available: {', '.join(known) or 'none'}."


class PageQuery(Query):
    """One page of a list. Every field that a subclass adds is a filter."""

    limit = serializers.IntegerField(min_value=1, max_value=MAX_LIMIT, default=DEFAULT_LIMIT)
    cursor = serializers.CharField(default="", allow_blank=True, help_text="`next_cursor` of the previous page.")


class TimeRangeQuery(PageQuery):
    """A list that grows with time."""

    created_after = InstantField("The earliest time of creation.", required=False, source="created_at__gte")
    created_before = InstantField("It was created before this time.", required=False, source="created_at__lt")


class NameQuery(PageQuery):
    """A list that can be filtered by name."""

    name = serializers.CharField(required=False, help_text="The exact name, case-sensitive.")

    def validate_name(self, name: str) -> str:
        """Normalize the name to its stored form."""
        return unicodedata.normalize("NFC", name)


class MemberQuery(PageQuery):
    """Filters for members."""

    email = serializers.EmailField(required=False, source="user__email__iexact")
    group = serializers.UUIDField(required=False, source="places__group")
    role = ChoiceParameter(Role)


class InvitationQuery(PageQuery):
    """Filters for invitations."""

    email = serializers.EmailField(required=False, source="email__iexact")
    role = ChoiceParameter(Role)


class AuditQuery(PageQuery):
    """Filters for audit events."""

    action = serializers.CharField(required=False, help_text="For example `credential.created`.")
    actor_id = serializers.CharField(required=False)
    target_id = serializers.CharField(required=False)
