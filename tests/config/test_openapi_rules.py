"""The rules that keep generated clients working and explained. tests/e2e/test_generated_clients.py runs real ones."""

import re
from collections import Counter
from itertools import permutations

import pytest
from drf_spectacular.generators import SchemaGenerator

from config.web.openapi import OperatorSchemaGenerator

# Try another format in the generated clients before you add it. Go reads `decimal` as a number, for example.
FORMATS = {
    "integer": {"int64"},
    "number": {"double"},
    "string": {None, "binary", "date", "date-time", "email", "time", "uri", "uuid"},
}


@pytest.fixture(scope="module", params=[SchemaGenerator, OperatorSchemaGenerator])
def document(request):
    return request.param().get_schema(public=True)


@pytest.fixture(scope="module")
def schemas(document):
    return document["components"]["schemas"]


@pytest.fixture(scope="module")
def nodes(document):
    """Every object in the document, by its path."""
    return dict(walk(document, "#"))


def walk(node, path):
    if isinstance(node, dict):
        yield path, node
    if isinstance(node, dict | list):
        for key, child in node.items() if isinstance(node, dict) else enumerate(node):
            yield from walk(child, f"{path}/{key}")


def list_repeated(names):
    return [name for name, count in Counter(names).items() if count > 1]


def test_each_value_has_a_format_that_clients_read_whole(nodes):
    plain = {path: it for path, it in nodes.items() if str(it.get("type")) in FORMATS}

    assert [path for path, it in plain.items() if it.get("format") not in FORMATS[it["type"]]] == []


def test_each_reference_has_a_target(nodes):
    assert {it["$ref"] for it in nodes.values() if "$ref" in it} - nodes.keys() == set()


def test_only_named_schemas_are_choices(nodes, schemas):
    named = {f"#/components/schemas/{name}" for name in schemas}

    assert [path for path, it in nodes.items() if "anyOf" in it or ("oneOf" in it and path not in named)] == []


def test_a_body_fits_only_one_choice(nodes, schemas):
    for name, schema in schemas.items():
        if "discriminator" not in schema:
            for one, other in permutations((nodes[it["$ref"]] for it in schema.get("oneOf", ())), 2):
                assert set(one["required"]) - set(other["properties"]), (
                    f"Each choice of {name} needs a field of its own."
                )


def test_the_first_success_allows_the_bodies_of_the_others(nodes):
    for operation in (it for it in nodes.values() if "operationId" in it):
        first, *others = (
            [it["schema"] for it in response.get("content", {}).values()]
            for status, response in sorted(operation["responses"].items())
            if status.startswith("2")
        )
        allowed = first + [choice for it in first if "$ref" in it for choice in nodes[it["$ref"]].get("oneOf", ())]
        assert all(body in allowed for bodies in others for body in bodies), operation["operationId"]


def test_each_choice_of_an_enum_has_a_name_of_its_own(schemas):
    enums = {name: it for name, it in schemas.items() if "enum" in it}

    assert [name for name, it in enums.items() if {None, ""} & set(it["enum"])] == []
    assert list_repeated(name for it in enums.values() for name in it["x-enum-varnames"]) == []


def test_no_schema_has_the_name_of_generated_code(schemas):
    taken = {f"{prefix}{name}" for name in schemas for prefix in ("New", "Nullable")}
    taken |= {"ApiClient", "ApiResponse", "Configuration", "List", "Map", "Object", "Pair", "Set"}
    generated = {name for name, schema in schemas.items() if not schema.get("x-internal")}

    assert taken & generated == set(), "Rename the serializer, or add it to RENAMED_SCHEMAS."


def test_no_schema_has_the_name_of_an_operations_arguments_in_typescript(nodes, schemas):
    operations = (it["operationId"] for it in nodes.values() if "operationId" in it)

    assert {f"{name.title().replace('_', '')}Request" for name in operations} & schemas.keys() == set()


def test_no_field_has_the_name_of_another_fields_method_in_go(schemas):
    for name, schema in schemas.items():
        fields = schema.get("properties", {}).keys()
        methods = {f"{verb}_{field}" for field in fields for verb in ("get", "set")}
        methods |= {f"has_{field}" for field in fields - set(schema.get("required", ()))}
        assert fields & methods == set(), name


def test_a_change_sends_nothing_that_its_caller_has_not_set(nodes):
    bodies = (it for path, it in nodes.items() if re.search(r"/patch/requestBody/.*/schema$", path))
    for body in bodies:
        schema = nodes[body["$ref"]]
        for name in schema["properties"].keys() - set(schema.get("required", ())):
            member = schema["properties"][name]
            assert "default" not in member, (body, name)
            assert member.get("type") not in ("array", "object") or member.get("x-nullable"), (body, name)


def list_words(text):
    """Return a text's words in the singular, without those that mean nothing by themselves."""
    words = re.findall(r"[a-z0-9]+", re.sub(r"(?<=[a-z])(?=[A-Z])", " ", text).lower())
    return {word.removesuffix("s") for word in words} - {"", "a", "an", "at", "i", "it", "of", "the", "thi", "whether"}


def test_each_field_has_a_description_that_says_more_than_its_name(schemas):
    undescribed = []
    for name, schema in schemas.items():
        for field, declared in schema.get("properties", {}).items():
            # drf-spectacular appends a list of the choices, which describes nothing.
            description = re.sub(r"^\* `.*", "", declared.get("description", ""), flags=re.MULTILINE)
            if list_words(description) <= list_words(f"{name} {field}"):
                undescribed.append(f"{name}.{field}")

    assert not undescribed, f"Give these a `help_text`, or in the engine an `about`: {' '.join(undescribed)}"
