"""Adds the figures that the clock process keeps for operators, and the regions' totals."""

from django.db import migrations, models

TABLES = "provisioning_clusterreading, provisioning_regionday, provisioning_keptfigures"
TOTAL = {
    "null": True,
    "blank": True,
    "help_text": "What engines can have. It only serves forecasts and alerts. Empty in a local region: its machine’s.",
}
LOOSE = {"on_delete": models.DO_NOTHING, "db_constraint": False}


class Migration(migrations.Migration):
    dependencies = [("provisioning", "0042_operator_actions")]

    operations = [
        migrations.AddField("region", "total_memory_gib", models.PositiveIntegerField("total memory in GiB", **TOTAL)),
        migrations.AddField("region", "total_cores", models.PositiveIntegerField("total CPU cores", **TOTAL)),
        migrations.CreateModel(
            name="ClusterReading",
            fields=[
                (
                    "cluster",
                    models.OneToOneField(
                        "provisioning.cluster", primary_key=True, serialize=False, related_name="reading", **LOOSE
                    ),
                ),
                ("read_at", models.DateTimeField(null=True)),
                ("nodes", models.JSONField(default=list)),
                ("memory_mib", models.BigIntegerField(default=0)),
                ("cpu_millis", models.BigIntegerField(default=0)),
                ("records_per_minute", models.BigIntegerField(default=0)),
                ("requested_at", models.DateTimeField(null=True)),
                ("logs", models.JSONField(default=list)),
                ("logs_read_at", models.DateTimeField(null=True)),
            ],
            options={
                "indexes": [
                    models.Index(fields=["-cpu_millis", "-records_per_minute"], name="reading_busiest_first"),
                    models.Index(
                        fields=["requested_at"],
                        condition=models.Q(requested_at__isnull=False),
                        name="reading_requested",
                    ),
                ]
            },
        ),
        migrations.CreateModel(
            name="RegionDay",
            fields=[
                ("pk", models.CompositePrimaryKey("region", "day", serialize=False)),
                ("region", models.ForeignKey("provisioning.region", related_name="+", db_index=False, **LOOSE)),
                ("day", models.DateField()),
                ("memory_mib", models.BigIntegerField(default=0)),
                ("used_memory_mib", models.BigIntegerField(default=0)),
                ("cpu_millis", models.BigIntegerField(default=0)),
                ("used_cpu_millis", models.BigIntegerField(default=0)),
            ],
        ),
        migrations.CreateModel(
            name="KeptFigures",
            fields=[
                ("name", models.CharField(max_length=32, primary_key=True, serialize=False)),
                ("computed_at", models.DateTimeField()),
                ("figures", models.JSONField()),
            ],
        ),
        migrations.RunSQL(
            f"""
            GRANT SELECT, INSERT, UPDATE, DELETE ON {TABLES} TO flowplane_system;
            REVOKE ALL ON {TABLES} FROM flowplane_app;
            """,
            migrations.RunSQL.noop,
        ),
    ]
