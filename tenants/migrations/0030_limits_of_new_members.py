"""Lets an identity provider and a SCIM token limit the members whom they add."""

from django.db import migrations, models


class Migration(migrations.Migration):
    dependencies = [("tenants", "0003_squashed_0029")]

    operations = [
        migrations.AddField("identityprovider", "default_limits", models.JSONField(editable=False, null=True)),
        migrations.AddField("scimtoken", "limits", models.JSONField(editable=False, null=True)),
    ]
