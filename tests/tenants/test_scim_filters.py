"""A directory's searches load only the users and groups that they find."""

import pytest
from django.db.models.signals import post_init

from tenants.models import MemberGroup, ScimUser
from tests.tenants.directory import ADA, CORE, Directory

pytestmark = pytest.mark.django_db
ENTERPRISE = "urn:ietf:params:scim:schemas:extension:enterprise:2.0:User"


@pytest.fixture
def directory(alice):
    return Directory(alice)


@pytest.fixture
def users(directory):
    """The ids of Ada, who is a member, and of Nada, who is deactivated."""
    names = {"externalId": "CN=a/1|x", "displayName": "Ада Lo\u0308w", "name": {"familyName": 'Löw "L"'}}
    ada = directory.add(ADA, emails=[{"type": "work", "value": ADA, "primary": True}], **names)
    nada = directory.add(f"n{ADA}", emails=[{"type": "work", "value": f"n{ADA}"}], active=False)
    return ada.removeprefix("Users/"), nada.removeprefix("Users/")


def search(directory, path, text, **query):
    """Return the ids that a filter finds, and the ids of the rows that were loaded for it."""
    loaded = []

    def record(instance, **_):
        if isinstance(instance, ScimUser | MemberGroup):
            loaded.append(str(instance.pk))

    post_init.connect(record)
    try:
        page = directory.send("GET", path, filter=text, **query)
    finally:
        post_init.disconnect(record)
    return {it["id"] for it in page.get("Resources", ())}, set(loaded)


def test_the_database_finds_users(directory, users):
    ada, nada = users
    for text, expected in {
        f'emails[type eq "work"].value eq "{ADA.upper()}"': {ada},
        f'emails[type eq "work" and value eq "{ADA}"]': {ada},
        f'emails[primary eq true].value eq "{ADA}"': {ada},
        f'emails eq "{ADA}"': {ada},
        f'({CORE}User:USERNAME Eq "{ADA}")': {ada},
        'externalId eq "CN=a/1|x"': {ada},
        'displayName eq "аДА LÖW"': {ada},
        r'name.familyName eq "löw \"l\""': {ada},
        'userName sw "n" or userName eq "bo"': {nada},
        'emails.value co "nada"': {nada},
        "active eq false": {nada},
        f'id eq "{ada}"': {ada},
        'id eq "1"': set(),
        r'userName eq "\u0000"': set(),
        'meta.lastModified gt "2999-01-01T00:00:00Z"': set(),
        f'id eq "{ada}" and manager eq "{nada}"': set(),
        f'{ENTERPRISE}:manager.value eq "{nada}"': set(),
        f'{ENTERPRISE}:employeeNumber eq "7" or id eq "{ada}"': {ada},
        'phoneNumbers[type eq "work"].value eq "1"': set(),
    }.items():
        assert search(directory, "Users", text, attributes="id") == (expected, expected), text


def test_other_filters_miss_nobody(directory, users):
    ada, nada = users
    for text, expected in {
        f'not (userName eq "{ADA}")': {nada},
        f'userName ne "{ADA}" or id eq "{ada}"': {ada, nada},
        "externalId eq null": {nada},
        "externalId pr": {ada},
        'userName gt "b"': {nada},
        f'emails[type eq "home"].value eq "{ADA}"': set(),
    }.items():
        assert search(directory, "Users", text)[0] == expected, text
    directory.send("GET", "Users", status=400, filter='usrName eq "a"')


def test_the_database_finds_groups_without_their_other_members(directory, users):
    ada, nada = users
    path = directory.add_group("R&D (Köln)", members=[{"value": ada}, {"value": nada}])
    group = path.removeprefix("Groups/")
    empty = directory.add_group("Sales").removeprefix("Groups/")
    for text, expected in {
        'displayName eq "r&d (KÖLN)"': {group},
        f'id eq "{group}" and members eq "{ada}"': {group},
        f'members[value eq "{ada}"]': {group},
        f'id eq "{empty}" and members eq "{ada}"': set(),
    }.items():
        assert search(directory, "Groups", text, excludedAttributes="members") == (expected, expected), text
    for text in (f'members.value eq "{nada}"', "members pr", f'members[not (value eq "{ada}")]'):
        assert search(directory, "Groups", text, attributes="id")[0] == {group}, text
    (whole,) = directory.send("GET", "Groups", filter=f'members eq "{ada}"')["Resources"]
    assert len(whole["members"]) == 2
