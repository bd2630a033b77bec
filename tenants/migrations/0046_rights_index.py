"""Find the latest changes of rights, which each region's record lists."""

from django.contrib.postgres.operations import AddIndexConcurrently
from django.db import migrations, models

ACTIONS = (
    "credential.changed",
    "group.deleted",
    "group.limits_changed",
    "group.member_added",
    "group.member_removed",
    "group.role_changed",
    "invitation.revoked",
    "member.limits_changed",
    "member.role_changed",
    "operator.operatortoken.removed",
    "operator.user.changed",
    "scim_token.revoked",
)


class Migration(migrations.Migration):
    atomic = False

    dependencies = [("tenants", "0045_removals_index")]
    operations = [
        AddIndexConcurrently(
            "auditevent",
            models.Index(fields=["at"], condition=models.Q(action__in=ACTIONS), name="audit_rights"),
        ),
    ]
