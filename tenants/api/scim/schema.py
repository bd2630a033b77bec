"""What the SCIM server announces. Other attributes, such as passwords and phone numbers, are accepted and dropped."""

from typing import Annotated, Any

import scim2_models as scim
from pydantic import Field

MAX_RESULTS = 200


class Email(scim.ComplexAttribute):
    """An address. An invalid one is never used, and must not make a deactivation fail."""

    value: str | None = None
    type: str | None = None
    primary: bool | None = None


class UserResource(scim.Resource[Any]):
    """A person. The first of the primary address, the other addresses and the user name in a verified domain counts."""

    __schema__ = scim.User.__schema__

    user_name: Annotated[str | None, scim.Uniqueness.server, scim.Required.true] = None
    name: scim.Name | None = None
    display_name: str | None = None
    active: bool | None = None
    emails: list[Email] | None = None


class Member(scim.ComplexAttribute):
    """A user in a group. Groups cannot be nested."""

    value: str | None = None
    ref: scim.Reference[scim.User] | None = Field(None, serialization_alias="$ref", validation_alias="$ref")  # type: ignore[type-arg]  # no extension


class GroupResource(scim.Resource[Any]):
    """A group of members."""

    __schema__ = scim.Group.__schema__

    display_name: Annotated[str | None, scim.Uniqueness.server, scim.Required.true] = None
    members: list[Member] | None = None


# Entra ID names the extension's attributes without their schema, as in `manager eq "…"`, so that is listed alone too.
STANDARD_USER_MODELS: list[Any] = [scim.User[scim.EnterpriseUser], scim.EnterpriseUser]
# The library publishes these names.
UserResource.__name__, GroupResource.__name__ = "User", "Group"
PROVIDER = scim.ScimProvider(
    [UserResource, GroupResource],
    config=scim.ServiceProviderConfig(
        patch=scim.Patch(supported=True),
        bulk=scim.Bulk(supported=False, max_operations=0, max_payload_size=0),
        filter=scim.Filter(supported=True, max_results=MAX_RESULTS),
        change_password=scim.ChangePassword(supported=False),
        sort=scim.Sort(supported=False),
        etag=scim.ETag(supported=False),
        authentication_schemes=[
            scim.AuthenticationScheme(
                type=scim.AuthenticationScheme.Type.oauthbearertoken,
                name="SCIM token",
                description="The organization’s owner creates it in the console.",
            )
        ],
    ),
    # Entra ID needs all three.
    policy=scim.ScimPolicy.model_validate(
        {"unknown": "ignore", "remove_value_as_filter": "apply", "unmatched_path_filter": "create"}
    ),
)
