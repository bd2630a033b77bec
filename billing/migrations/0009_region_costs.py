"""What regions cost, which only operators see."""

from django.db import migrations, models

from billing.migrations._access import grant


class Migration(migrations.Migration):
    dependencies = [
        ("billing", "0008_budgets"),
    ]

    operations = [
        migrations.CreateModel(
            name="RegionCost",
            fields=[
                ("id", models.BigAutoField(auto_created=True, primary_key=True, serialize=False, verbose_name="ID")),
                ("region", models.CharField(max_length=32)),
                ("month", models.DateField(verbose_name="from the month of")),
                ("fixed", models.PositiveBigIntegerField(verbose_name="fixed cost a month")),
                ("memory", models.PositiveBigIntegerField(verbose_name="a GiB of running memory, a month")),
                ("storage", models.PositiveBigIntegerField(verbose_name="a GiB of disk or backups, a month")),
            ],
            options={
                "constraints": [models.UniqueConstraint(fields=("region", "month"), name="region_cost_once")],
            },
        ),
        grant("billing_regioncost", web=""),
    ]
