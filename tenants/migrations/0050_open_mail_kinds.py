"""Takes the kinds of mail from a function, so that a new kind needs no migration. The database does not change."""

from __future__ import annotations

from django.db import migrations, models

from tenants.models.mails import list_mail_kinds


class Migration(migrations.Migration):
    dependencies = [("tenants", "0049_lasting_ids")]

    operations = [
        migrations.AlterField("outgoingmail", "kind", models.CharField(choices=list_mail_kinds, max_length=24)),
    ]
