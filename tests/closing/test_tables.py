"""Each table that belongs to an organization or a user is classified for export and erasure."""

import re

from django.apps import apps
from django.db.models import CharField, JSONField, TextField

from provisioning.services.closing.tables import ACCOUNT_TABLES, MENTIONS, ORGANIZATION_TABLES
from tenants.models import Organization, User

MODELS = apps.get_models(include_auto_created=True)
ADVICE = "list these in provisioning/services/closing/tables.py"


def belonging_to(root, columns):
    """Return the models that lead to `root` by foreign keys, or by a column of one of these names."""
    found, more = set(), {root}
    while more != found:
        found = more
        more = found | {
            model
            for model in MODELS
            if any(field.related_model in found or field.attname in columns for field in model._meta.fields)
        }
    return {model._meta.label for model in found}


def test_every_table_of_an_organization_is_classified():
    found = belonging_to(Organization, ("organization_id", "cluster_id"))
    assert found == {table.label for table in ORGANIZATION_TABLES}, ADVICE


def test_every_table_of_a_user_is_classified():
    found = belonging_to(User, ("user_id", "account_id", "actor_id", "principal_id"))
    assert found == {table.label for table in ACCOUNT_TABLES}, ADVICE


def test_every_column_that_names_a_person_is_pseudonymized():
    found = {
        (model._meta.label, field.name)
        for model in MODELS
        for field in model._meta.fields
        if isinstance(field, CharField | TextField | JSONField) and re.search("_by$|(actor|operator)_label", field.name)
    }
    assert found - set(MENTIONS) == {("tenants.AuditEvent", "actor_label")}, ADVICE


def test_no_secret_is_exported():
    for table in (*ORGANIZATION_TABLES, *ACCOUNT_TABLES):
        names = {field.name for field in apps.get_model(table.label)._meta.fields}
        secrets = {name for name in names if re.search("secret|digest|password|sealed|key$", name)}
        assert not table.file or secrets <= set(table.hidden) <= names, table.label


def test_a_table_is_deleted_before_the_one_that_leads_to_its_owner():
    for tables in (ORGANIZATION_TABLES, ACCOUNT_TABLES):
        for position, table in enumerate(tables):
            if "__" in table.owner and not table.is_kept:
                parent = apps.get_model(table.label)._meta.get_field(table.owner.split("__")[0]).related_model
                assert parent._meta.label in [it.label for it in tables[position:]], table.label
