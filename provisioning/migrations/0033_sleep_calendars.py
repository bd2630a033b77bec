from django.db import migrations


class Migration(migrations.Migration):
    dependencies = [("provisioning", "0032_usage_spans")]

    operations = []
