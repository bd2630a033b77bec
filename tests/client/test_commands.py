"""What `flowctl` reads and prints, and what it refuses."""

import json
import os
import re
import subprocess
import sys
import time
from pathlib import Path

import pytest
from click.testing import CliRunner

import flowplane_client
from console.forms.credentials import PRESETS
from flowplane_client.assistant.shortening import encode_result
from flowplane_client.assistant.tools import PREVIEW_SECONDS, ChangingTools, Previews
from flowplane_client.cli import env_files
from flowplane_client.cli.main import main
from flowplane_client.cli.output import format_money, format_preview
from flowplane_client.errors import InvalidRequest
from flowplane_client.operations import OPERATIONS
from flowplane_shared.job_types import LIMITED_SCOPE
from provisioning.domain.envfile import FORMATS
from tenants.cluster_scopes import WORKER_SCOPES

ID = "00000000-0000-4000-8000-000000000001"


@pytest.fixture
def flowctl(server, pauses):
    runner = CliRunner(env={"FLOWPLANE_URL": server.url, "FLOWPLANE_TOKEN": "t"}, catch_exceptions=False)
    return lambda line, **options: runner.invoke(main, line, **options)


def test_the_client_agrees_with_the_server():
    assert set(env_files.FORMATS) == set(FORMATS)
    assert set(env_files.WORKER_SCOPES.split()) == set(WORKER_SCOPES)
    assert set(env_files.PRESETS["camunda7"].split()) == set(PRESETS["camunda7"].scopes)
    assert env_files.LIMITED_SCOPE == LIMITED_SCOPE
    source = "".join(path.read_text() for path in Path(flowplane_client.__file__).parent.rglob("*.py"))
    named = re.findall(r'(?:iterate|change_cluster|_read|preview_call)\((?:get_client\(\), )?"(\w+)"', source)
    assert set() < set(named) <= set(OPERATIONS)


def test_names_cannot_control_the_terminal(flowctl, server):
    items = [{"name": "注文\x1b[2J\x9b\u202e\n"}]
    server.answers += [(200, {"items": items})] * 2
    table, text = (flowctl(line, color=True).stdout for line in ("clusters list", "--json clusters list"))
    assert r"注文\u001b[2J\u009b\u202e\u000a" in table
    assert text.replace("\n", "").isprintable()
    assert json.loads(text) == items


def test_completion_offers_no_name_that_a_shell_would_interpret(flowctl, server):
    assert "_FLOWCTL_COMPLETE" in flowctl("completion zsh").stdout
    server.answers.append((200, {"items": [{"name": "a-1"}, {"name": "a; b", "id": ID}, {"name": "b"}]}))
    env = {"_FLOWCTL_COMPLETE": "bash_complete", "COMP_WORDS": "flowctl problems a", "COMP_CWORD": "2"}
    assert flowctl("", env=env).stdout.split() == ["plain,a-1", f"plain,{ID}"]


@pytest.mark.parametrize("encoding", ["utf-8", "utf-8-sig", "utf-16"])
def test_variables_keep_every_digit(flowctl, server, encoding):
    text = '{"größe": 0.10000000000000000001}\r\n'
    server.answers.append((201, {"instance_key": "7"}))
    assert flowctl(f"start {ID} p --variables -", input=text.encode(encoding)).stdout == "7\n"
    assert json.loads(server.seen[0].body)["variables"] == text


@pytest.mark.parametrize(
    ("line", "message"),
    [
        (f"start {ID} p --variables a=1", "takes a JSON object"),
        (f"api delete_cluster cluster_id={ID}", "Add --yes"),
        (f"env {ID} --new-credential a --file missing/a.env", "Cannot write"),
        ("api list_cluster", "list_clusters"),
        ("--context '' whoami", "empty"),
    ],
)
def test_a_mistake_sends_nothing(flowctl, server, line, message):
    result = flowctl(line, input="y\n")
    assert (result.exit_code, result.stdout, server.seen) == (2, "", [])
    assert message in result.stderr


@pytest.mark.parametrize(("answer", "code", "requests"), [(b"\n", 1, 0), (b"y\n", 0, 1)])
def test_a_terminal_is_asked(server, answer, code, requests):
    server.answers += [(200, {})] * requests
    env = {
        "FLOWPLANE_URL": server.url,
        "FLOWPLANE_TOKEN": "t",
        "PYTHONPATH": Path(flowplane_client.__file__).parents[1],
    }
    argv = [sys.executable, "-m", "flowplane_client", "api", "delete_backup", "backup_id=1"]
    keyboard, terminal = os.openpty()
    with os.fdopen(keyboard, "wb", 0) as keys, os.fdopen(terminal) as stdin:
        keys.write(answer)
        assert subprocess.run(argv, env=env, stdin=stdin, check=False).returncode == code
    assert len(server.seen) == requests


def test_a_purge_does_not_choose_between_clusters_of_one_name(flowctl, server):
    both = {"id": ID, "created_at": "2026-01-02T03:04:05.6Z"}
    server.answers.append((200, {"items": [both | {"lifecycle": it, "phase": it} for it in ("running", "deleted")]}))
    result = flowctl("clusters delete orders --purge --yes")
    assert result.exit_code == 6
    assert "(deleted, created 2026-01-02T03:04:05Z)" in result.stderr


def make_preview(changes):
    empty = ("steps", "cost", "interrupts_engine", "waits_for", "warnings", "reversible", "way_back", "backups_deleted")
    return dict.fromkeys(empty, ()) | {"changes": changes}


def test_a_preview_uses_the_words_of_the_manual():
    lines = list(format_preview(make_preview({"data_epoch": [0, 2], "data_source": [None, ID]})))
    assert lines[:2] == ["  timeline: 0 -> 2", f"  restored backup: {ID}"]


def test_a_preview_shows_what_a_month_asleep_costs():
    cost = {"currency": "EUR", "monthly_before": 5120, "monthly_after": 5120, "monthly_asleep": 10, "on_top": []}

    lines = list(format_preview(make_preview({}) | {"cost": cost}))

    assert re.fullmatch(r"Monthly cost while asleep: \D*0\.10\D*", lines[1])


@pytest.mark.parametrize(("status", "printed"), [(200, "ours"), (403, "-")])
def test_taking_a_backup_prints_its_id(flowctl, server, status, printed):
    changes = {"backup": [None, 7]}
    server.answers += [
        (200, {"id": ID, "name": "orders", "stage": "dev", "spec_generation": 1}),
        (200, make_preview(changes)),
        (202, {"operation": {"kind": "back_up", "cluster_id": ID, "changes": changes}}),
        (status, {"items": [{"id": "later", "number": 8}, {"id": "ours", "number": 7}]}),
    ]
    result = flowctl(f"backups create {ID} --no-wait")
    assert result.exit_code == 0
    assert result.stdout.split()[-2:] == ["backup_id:", printed]


def test_a_folder_may_have_copies_and_files_of_one_name(flowctl, server, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    for folder in map(Path, "ab"):
        folder.mkdir()
        (folder / "copy.bpmn").write_text("same")
        (folder / "diagram.bpmn").write_text(folder.name)
    server.answers.append((200, {"is_valid": True, "files": [], "preview_id": "1"}))
    assert flowctl(f"deploy {ID} . --dry-run").exit_code == 0
    names = [it["name"] for it in json.loads(server.seen[0].body)["files"]]
    assert names == ["copy.bpmn", "a/diagram.bpmn", "b/diagram.bpmn"]


@pytest.mark.parametrize("is_earlier_release", [False, True])
def test_a_deployment_names_its_dialect_if_the_engine_knows_any(flowctl, server, tmp_path, is_earlier_release):
    (tmp_path / "order.bpmn20.xml").write_text("model")
    model = {"id": "order", "version": 1, "latest_version": None, "changes": [], "diagram": None}
    if is_earlier_release:
        server.answers.append((409, {"code": "no_view", "detail": "Engine release 1.7.0 has no “dialect” here."}))
    else:
        model["is_camunda7"] = True
    preview = {"is_valid": True, "preview_id": "1", "files": [{"name": "order", "models": [model], "warnings": []}]}
    server.answers += [(200, preview), (200, {"items": []})]
    assert flowctl(f"deploy {ID} {tmp_path}").exit_code == 0
    sent = [json.loads(it.body).get("dialect") for it in server.seen]
    assert sent == (["detect", None, None] if is_earlier_release else ["detect", "detect"])


def test_a_chosen_dialect_is_never_dropped(flowctl, server):
    server.answers.append((409, {"code": "no_view", "detail": "Engine release 1.7.0 has no “dialect” here."}))
    assert flowctl(f"deploy {ID} {__file__} --dialect camunda7").exit_code == 6


def test_a_credential_whose_secret_was_lost_is_revoked(flowctl, server, tmp_path):
    (file := tmp_path / "a.env").write_text("before")
    server.answers += ["lost", (201, {"id": "new", "env_files": None}), (200, {})]
    assert flowctl(f"env {ID} --new-credential a --file=~/a.env --yes", env={"HOME": str(tmp_path)}).exit_code == 7
    assert server.seen[2].path.endswith("/credentials/new")
    assert file.read_text() == "before"


def test_amounts_have_their_currencys_decimals():
    assert [format_money(1250, it) for it in ("EUR", "JPY", "KWD")] == ["12.50 EUR", "1250 JPY", "1.250 KWD"]


@pytest.mark.parametrize(("age", "suffix"), [(PREVIEW_SECONDS + 1, ""), (0, " as a test")])
def test_an_assistant_cannot_apply_an_old_or_misnamed_preview(api, server, monkeypatch, age, suffix):
    server.answers.append((200, {"definition_key": "1", "name": "p", "version": 1}))
    tools = ChangingTools(api, Previews())
    kept, later = tools.preview_start(cluster=ID, process_id="p"), time.time() + age
    monkeypatch.setattr(time, "time", lambda: later)
    with pytest.raises(InvalidRequest):
        tools.apply_change(change_id=kept["change_id"], summary=kept["summary"] + suffix)


@pytest.mark.parametrize(
    ("line", "cause"),
    [
        ("deploy orders missing/", "missing/"),
        ("deploy", "Missing argument"),
        ("clusters create orders --stage production", "production"),
        ("clusters list --colour", "--colour"),
        ("--colour clusters list", "--colour"),
        ("clutsers", "clutsers"),
        ("clusters", "Missing command"),
    ],
)
def test_a_mistake_on_the_command_line_is_json_too(flowctl, line, cause):
    assert "Usage:" in flowctl(line).stderr
    for result in (flowctl(f"--json {line}"), flowctl(f"{line} --json")):
        problem = json.loads(result.stderr)
        assert (result.exit_code, result.stdout, problem["code"]) == (2, "", "invalid_request")
        assert cause in problem["detail"]


def test_an_assistant_gets_the_counts_and_first_entries_of_a_large_result():
    tokens = [{"key": str(number), "waits_for": "job " * 75} for number in range(300)]
    instance = {"state": "active", "tokens": tokens, "variables": [{"value": "注" * 100_000}]}
    page = {"items": [instance] * 20, "next_cursor": "c" * 600}
    assert all(len(encode_result(it).encode()) <= 40_000 for it in (instance, page))

    short = json.loads(encode_result(instance))
    assert short["tokens"] == tokens[:50]
    assert short["shortened"] == {"tokens": {"shown": 50, "total": 300}}
    assert short["variables"][0]["value"].endswith("(100000 characters in all)")
    short = json.loads(encode_result(page))
    assert (len(short["items"]), short["next_cursor"]) == (20, page["next_cursor"])
    assert json.loads(encode_result({"tokens": tokens[:60]})) == {"tokens": tokens[:60]}


@pytest.mark.parametrize(
    ("command", "lookups", "exit_code"),
    [
        ("suspend {} --instance 123", [404], 5),
        ("resume {} --process typo", [404], 5),
        ("resume {} --instance 123", [200], 0),
        ("move-timer {} typo --by 2d", [], 5),
        ("retry {} --process typo", [], 0),
    ],
)
def test_a_repair_tells_a_wrong_name_from_nothing_to_do(flowctl, server, command, lookups, exit_code):
    server.answers.append((200, {"instance_count": 0, "samples": [], "preview_id": "a"}))
    server.answers += [(status, {"code": "not_found", "detail": "There is none."}) for status in lookups]

    assert flowctl(f"{command.format(ID)} --yes").exit_code == exit_code


def test_the_preview_of_a_moved_timer_shows_both_times(flowctl, server):
    timer = {"instance_key": "7", "due_at": "2030-01-15T12:00:00Z", "new_due_at": "2031-01-15T12:00:00Z"}
    server.answers.append((200, {"instance_count": 1, "samples": [{"key": "7"}], "timers": [timer], "preview_id": "a"}))

    assert re.search("7 .*2030.*2031", flowctl(f"move-timer {ID} late --by 365d --dry-run").output)


def test_the_preview_of_a_resumption_names_the_option_that_saves_overdue_timers(flowctl, server):
    preview = {"instance_count": 1, "samples": [], "overdue_timer_count": 1, "preview_id": "a"}
    server.answers += [(200, preview), (200, preview)]

    assert "--shift-timers" in flowctl(f"resume {ID} --dry-run").output
    assert "--shift-timers" not in flowctl(f"resume {ID} --shift-timers --dry-run").output


@pytest.mark.parametrize("options", ["--process order", "--whole-tree"])
def test_a_move_without_a_timer_needs_the_whole_tree_of_selected_instances(flowctl, options):
    assert "Give the timer's element id" in flowctl(f"move-timer {ID} --by 2d {options}").output


def test_the_list_of_clusters_says_which_are_asleep(flowctl, server):
    server.answers.append((200, {"items": [{"is_asleep": True}, {"is_asleep": False}]}))

    lines = flowctl("clusters list").stdout.splitlines()

    assert [line.split()[-1] for line in lines] == ["ASLEEP", "yes", "no"]


@pytest.mark.parametrize("option", ["--replay", "--fail-on-new-incidents"])
def test_a_replay_never_deploys(flowctl, server, option):
    result = flowctl(f"deploy {ID} {__file__} {option}")
    assert (result.exit_code, "need --dry-run" in result.stderr, server.seen) == (2, True, [])


@pytest.mark.parametrize(("count", "exit_code", "message"), [(0, 7, "Out of time."), (40, 0, "beyond these 40 ")])
def test_a_replay_that_runs_out_of_time_says_so(flowctl, server, count, exit_code, message):
    counts = {"instance_count": count, "same_path_count": count}
    counts |= {"other_path_count": 0, "new_incident_count": 0, "cannot_tell_count": 0}
    replay = {"summary": "Out of time.", "is_cut_short": True, "errors": [], "findings": [], **counts}
    preview = {"is_valid": True, "preview_id": "1", "files": []}
    # A replay changes nothing, so it is sent again after a lost answer.
    server.answers += [(200, preview), "lost", (200, replay | {"view": {"state": "current"}})]
    result = flowctl(f"deploy {ID} {__file__} --dry-run --fail-on-new-incidents")
    assert (result.exit_code, message in result.stderr) == (exit_code, True)


@pytest.mark.parametrize(
    ("count", "doubts", "state", "is_judged"),
    [(3, 3, "current", False), (3, 2, "current", True), (0, 0, "rebuilding", False), (0, 0, "current", True)],
)
def test_a_pipeline_does_not_pass_on_a_replay_that_has_judged_nothing(flowctl, server, count, doubts, state, is_judged):
    counts = {"instance_count": count, "same_path_count": count - doubts, "cannot_tell_count": doubts}
    counts |= {"other_path_count": 0, "new_incident_count": 0}
    replay = {"summary": "Done.", "is_cut_short": False, "errors": [], "findings": [], "view": {"state": state}}
    for option, fails in (("--replay", False), ("--fail-on-new-incidents", not is_judged)):
        server.answers += [(200, {"is_valid": True, "preview_id": "1", "files": []}), (200, replay | counts)]
        assert flowctl(f"deploy {ID} {__file__} --dry-run {option}").exit_code == (7 if fails else 0)


@pytest.mark.parametrize("operation", ["replay_instances", "run_model"])
def test_an_operation_that_changes_nothing_needs_no_confirmation(flowctl, server, operation):
    server.answers.append((200, {}))
    assert flowctl(f"api {operation} cluster_id={ID} --body {{}}").exit_code == 0
