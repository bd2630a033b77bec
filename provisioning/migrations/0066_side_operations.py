"""A backup, a revocation and a disk's expansion may be open beside a cluster's one change."""

from django.db import migrations, models

_IS_OPEN = models.Q(state__in=["pending", "running"])
_IS_SIDE = models.Q(kind__in=["update", "revoke_access", "back_up", "expand_disk"])
_CREATE = "CREATE UNIQUE INDEX CONCURRENTLY {} ON provisioning_operation ({}) WHERE state IN ('pending', 'running')"
_DROP = "DROP INDEX CONCURRENTLY IF EXISTS {}"


def _add(constraint: models.UniqueConstraint, columns: str, condition: str = "") -> migrations.RunSQL:
    # An interrupted attempt may have left the index, or an invalid one.
    return migrations.RunSQL(
        [_DROP.format(constraint.name), _CREATE.format(constraint.name, columns) + condition],
        _DROP.format(constraint.name),
        state_operations=[migrations.AddConstraint("operation", constraint)],
    )


class Migration(migrations.Migration):
    atomic = False
    dependencies = [("provisioning", "0065_health_and_deadlines")]
    operations = [
        _add(
            models.UniqueConstraint(fields=["cluster"], condition=_IS_OPEN & ~_IS_SIDE, name="operation_one_change"),
            "cluster_id",
            " AND kind NOT IN ('update', 'revoke_access', 'back_up', 'expand_disk')",
        ),
        _add(
            models.UniqueConstraint(fields=["cluster", "kind"], condition=_IS_OPEN, name="operation_one_of_kind"),
            "cluster_id, kind",
        ),
        migrations.RunSQL(
            _DROP.format("operation_one_open"),
            _CREATE.format("operation_one_open", "cluster_id"),
            state_operations=[migrations.RemoveConstraint("operation", "operation_one_open")],
        ),
    ]
