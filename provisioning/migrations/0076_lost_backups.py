"""Lets the cleanup of the store find the backups that an earlier restore of the database has lost."""

from django.db import migrations

# The clock process of the previous release would end the cleanup without them, so it is due after that has stopped.
# A cluster with a log archive gets a cleanup every hour anyway.
_REQUEST_CLEANUP = """
UPDATE provisioning_cluster SET cleanup_due_at = now() + interval '1 hour'
WHERE deleted_at IS NULL AND archive_days = 0
    AND EXISTS (SELECT FROM provisioning_installation WHERE report <> '{}')
"""


class Migration(migrations.Migration):
    dependencies = [("provisioning", "0075_regions_without_waker")]

    operations = [migrations.RunSQL(_REQUEST_CLEANUP, migrations.RunSQL.noop)]
