"""Masking leaves unrelated data alone, and says where it has changed something."""

import pytest
from tests.languages.bpmn.build import message
from tests.view.connectors.parts import rest_task
from tests.view.connectors.scenario import ConnectorScenario

PROJECT = "shop-4711-eu"
OF_PROJECT = {"activationCondition": '=request.body.project != "other-{{secrets.PROJECT}}"'}


@pytest.fixture
def scenario(tmp_path):
    scenario = ConnectorScenario(tmp_path)
    scenario.store_secret("PROJECT", PROJECT)
    return scenario


def list_maskings(scenario):
    (secret,) = scenario.ask("secrets")["items"]
    return sorted((it["element_id"], it["part"], it["count"]) for it in secret["maskings"])


@pytest.mark.parametrize(
    "name",
    [
        "AWS_REGION",
        "CLIENT_ID",
        "KEY_VAULT_NAME",
        "OAUTH_TOKEN_ENDPOINT",
        "SHOP_TURKEY",
        "TOKEN_AUDIENCE",
        "JIRA_PROJECT_KEY",
        "AZURE_KEY_VAULT",
        "WEBHOOK_REGION",
    ],
)
def test_a_secret_that_was_not_sent_changes_no_response_or_file(scenario, server, name):
    scenario.store_secret(name, "eu-central-1")
    link = {"link": "https://files.eu-central-1.example/a.pdf"}
    server.planned["/"] = [(200, {}, link), (200, {}, b"%PDF eu-central-1")]
    assert scenario.finish(rest_task(server.url, resultExpression="=body")) == link
    scenario.finish(rest_task(server.url, {"storeResponse": "=true"}))
    assert scenario.files == [b"%PDF eu-central-1"]


@pytest.mark.parametrize(
    "name", ["DB_PASSWD", "GITHUB_PAT", "SHOPAPIKEY", "OpenAIKey", "BASIC_AUTH", "SHOP_JWT", "SLACK_WEBHOOK_URL"]
)
def test_a_credential_that_a_server_remembers_from_another_call_is_masked(scenario, server, name):
    scenario.store_secret(name, "open-sesame")
    server.planned["/"] = [(200, {}, {"last": "open-sesame"})]
    assert scenario.finish(rest_task(server.url, resultExpression="=body")) == {"last": "***"}


def test_a_secret_in_a_body_that_is_not_sent_changes_nothing(scenario, server):
    task = rest_task(f"{server.url}/{PROJECT}", {"body": "{{secrets.PROJECT}}"}, resultExpression="={a: body.path}")
    assert scenario.finish(task) == {"a": f"/{PROJECT}"}


def test_a_masked_value_is_reported_until_its_secret_is_marked_as_a_setting(scenario, server):
    task = rest_task(server.url + "/{{secrets.PROJECT}}", resultVariable="all")
    for _ in range(2):
        result = scenario.finish(task)["all"]
    assert (result["body"]["path"], result["masked"]) == ("/***", [{"secret": "PROJECT", "path": "body.path"}])
    assert list_maskings(scenario) == [("call", "body", 2)]

    scenario.store_secret("PROJECT", "other", is_setting=True)
    scenario.store_secret("PROJECT", PROJECT)
    result = scenario.finish(task)["all"]
    assert (result["body"]["path"], "masked" in result) == (f"/{PROJECT}", False)
    assert list_maskings(scenario) == [("call", "body", 2)]
    scenario.store_secret("PROJECT", PROJECT, is_setting=False)
    assert "masked" in scenario.finish(task)["all"]


def test_the_report_of_a_masked_name_does_not_repeat_the_secret(scenario, server):
    server.planned["/"] = [(200, {}, [{PROJECT: PROJECT}])]
    result = scenario.finish(rest_task(server.url, {"headers.a": "secrets.PROJECT"}, resultVariable="all"))
    assert result["all"]["masked"] == [{"secret": "PROJECT", "path": "body[1].***"}]


def test_a_changed_file_says_so(scenario, server):
    task = rest_task(server.url + "/{{secrets.PROJECT}}", {"storeResponse": "=true"}, resultExpression="=document")
    assert scenario.finish(task)["metadata"]["customProperties"] == {"isMasked": True}
    assert list_maskings(scenario) == [("call", "document", 1)]


def test_a_webhook_reports_what_it_masks_and_leaves_settings_alone(scenario):
    def send():
        scenario.upload(PROJECT.encode())
        scenario.hook({"project": PROJECT})
        return scenario.commands[-1]["variables"]["all"]["request"]["body"]["project"], scenario.files[-1].decode()

    scenario.listen(resultVariable="all", **OF_PROJECT)
    assert send() == ("***", "***")
    assert list_maskings(scenario) == [("start", "body", 1), ("start", "document", 1)]
    scenario.store_secret("PROJECT", PROJECT, is_setting=True)
    assert send() == (PROJECT, PROJECT)


def test_a_message_is_not_published_with_a_masked_correlation_key(scenario):
    scenario.listen(event=message("placed"), correlationKeyExpression="=request.body.id", **OF_PROJECT)
    assert (scenario.hook({"id": f"{PROJECT}/7"}).status, scenario.commands) == (422, [])
    assert scenario.hook({"id": "***7", "project": PROJECT}).status == 200
