"""Records which regions cannot wake a cluster, so that their teams are promised no saving."""

from django.db import migrations, models


class Migration(migrations.Migration):
    dependencies = [("provisioning", "0074_continuing_without_erasures")]

    operations = [
        migrations.AddField(
            model_name="region",
            name="lacks_waker",
            field=models.BooleanField(db_default=False, default=False, editable=False),
        ),
    ]
