from django.db import migrations


class Migration(migrations.Migration):
    dependencies = [("provisioning", "0030_alert_mails")]

    operations = []
