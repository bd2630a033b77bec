"""Sleep calendars, and why a cluster sleeps."""

import django.contrib.postgres.fields
import django.db.models.deletion
from django.db import migrations, models

from billing.migrations._access import protect


class Migration(migrations.Migration):
    dependencies = [("provisioning", "0032_usage_spans")]

    operations = [
        migrations.CreateModel(
            name="SleepCalendar",
            fields=[
                (
                    "cluster",
                    models.OneToOneField(
                        on_delete=django.db.models.deletion.CASCADE,
                        primary_key=True,
                        related_name="+",
                        serialize=False,
                        to="provisioning.cluster",
                    ),
                ),
                (
                    "weekdays",
                    django.contrib.postgres.fields.ArrayField(base_field=models.PositiveSmallIntegerField(), size=None),
                ),
                ("starts", models.TimeField()),
                ("ends", models.TimeField()),
                ("time_zone", models.CharField(max_length=64)),
                ("confirmed_by", models.CharField(blank=True, max_length=254)),
                ("saved_at", models.DateTimeField()),
                (
                    "organization",
                    models.ForeignKey(
                        on_delete=django.db.models.deletion.PROTECT, related_name="+", to="tenants.organization"
                    ),
                ),
            ],
            options={
                "abstract": False,
            },
        ),
        migrations.CreateModel(
            name="SleepState",
            fields=[
                (
                    "cluster",
                    models.OneToOneField(
                        on_delete=django.db.models.deletion.CASCADE,
                        primary_key=True,
                        related_name="+",
                        serialize=False,
                        to="provisioning.cluster",
                    ),
                ),
                (
                    "reason",
                    models.CharField(
                        blank=True,
                        choices=[
                            ("calendar", "Calendar"),
                            ("budget_at_night", "Budget at night"),
                            ("budget", "Budget"),
                            ("budget_confirmed", "Budget confirmed"),
                        ],
                        max_length=16,
                    ),
                ),
                ("since", models.DateTimeField(blank=True, null=True)),
                ("until", models.DateTimeField(blank=True, null=True)),
                ("due_at", models.DateTimeField(blank=True, null=True)),
                ("checked_generation", models.PositiveIntegerField(default=0)),
                (
                    "organization",
                    models.ForeignKey(
                        on_delete=django.db.models.deletion.PROTECT, related_name="+", to="tenants.organization"
                    ),
                ),
            ],
            options={
                "abstract": False,
            },
        ),
        protect("provisioning_sleepcalendar", "provisioning_sleepstate", web="SELECT, INSERT, UPDATE, DELETE"),
    ]
