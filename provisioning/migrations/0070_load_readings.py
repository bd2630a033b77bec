from django.db import migrations, models


class Migration(migrations.Migration):
    dependencies = [("provisioning", "0069_service_rules")]

    operations = [migrations.AddField(model_name="clusterreading", name="load", field=models.JSONField(null=True))]
