"""An account has a limit of organizations on the free plan."""

from django.db import migrations, models


class Migration(migrations.Migration):
    dependencies = [("tenants", "0011_price_mails")]
    operations = [
        migrations.AddField(
            model_name="user",
            name="max_free_organizations",
            field=models.PositiveIntegerField(null=True, blank=True, help_text="Empty: the installation’s limit."),
        ),
        migrations.AddField(
            model_name="organization", name="first_owner_id", field=models.UUIDField(editable=False, null=True)
        ),
    ]
