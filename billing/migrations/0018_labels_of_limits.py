"""Rewords the labels of limits on the operator site. No column changes."""

from django.db import migrations, models

_TOTAL = "The sum over all nodes of an organization’s clusters, also suspended ones. Empty: no limit."


class Migration(migrations.Migration):
    dependencies = [
        ("billing", "0001_squashed_0017"),
    ]

    operations = [
        migrations.AlterField(
            model_name="plan",
            name="max_clusters",
            field=models.PositiveIntegerField("cluster limit"),
        ),
        migrations.AlterField(
            model_name="plan",
            name="max_members",
            field=models.PositiveIntegerField("member limit"),
        ),
        migrations.AlterField(
            model_name="plan",
            name="max_credentials_per_cluster",
            field=models.PositiveIntegerField("credential limit per cluster"),
        ),
        migrations.AlterField(
            model_name="plan",
            name="max_memory_mib",
            field=models.PositiveIntegerField("memory limit in MiB", null=True, blank=True, help_text=_TOTAL),
        ),
        migrations.AlterField(
            model_name="plan",
            name="max_disk_mib",
            field=models.PositiveIntegerField("disk limit in MiB", null=True, blank=True, help_text=_TOTAL),
        ),
        migrations.AlterField(
            model_name="limitexception",
            name="max_clusters",
            field=models.PositiveIntegerField("cluster limit", null=True, blank=True),
        ),
        migrations.AlterField(
            model_name="limitexception",
            name="max_members",
            field=models.PositiveIntegerField("member limit", null=True, blank=True),
        ),
        migrations.AlterField(
            model_name="limitexception",
            name="max_credentials_per_cluster",
            field=models.PositiveIntegerField("credential limit per cluster", null=True, blank=True),
        ),
        migrations.AlterField(
            model_name="limitexception",
            name="max_memory_mib",
            field=models.PositiveIntegerField("memory limit in MiB", null=True, blank=True),
        ),
        migrations.AlterField(
            model_name="limitexception",
            name="max_disk_mib",
            field=models.PositiveIntegerField("disk limit in MiB", null=True, blank=True),
        ),
        migrations.AlterField(
            model_name="coupon",
            name="max_redemptions",
            field=models.PositiveIntegerField("redemption limit", null=True, blank=True, help_text="Empty: no limit."),
        ),
    ]
