"""No sentence that can reach a team names what only operators have: settings, commands, charts, disks or logs."""

import ast
import re
from pathlib import Path

import pytest

from provisioning import errors
from provisioning.domain.operator_notes import TEAM_TEXTS

ROOT = Path(__file__).parents[2]
PACKAGES = ("billing", "console", "provisioning", "tenants")
FOR_OPERATORS = re.compile(
    # Teams set the client's variables themselves.
    r"FLOWPLANE_(?!(?:URL|CLIENT_ID|CLIENT_SECRET)=)[A-Z]"
    r"|`flowplane \w|runbook|docs/|kubeconfig|Helm|[Tt]he chart|region.s values|\b[Mm]ount |s3:[A-Z]"
    r"|See its log|log names|claim and pod|storage class|MiB free|\{format_message\("
)
# Only operators can start a region's self-test, or read its report.
OPERATORS_FILES = re.compile(
    r"/(admin|operator|management|migrations)/|/self_tests\b|billing/selectors/tax_sources\.py"
)
# Their sentences are built apart from the region's error or the log line that carries them.
INDIRECT = {
    "provisioning/backends/engine/stores/store.py",
    "provisioning/backends/kubernetes/chart_errors.py",
    "provisioning/backends/kubernetes/client/errors.py",
    "provisioning/backends/kubernetes/checks/preflight.py",
    "provisioning/backends/kubernetes/settings.py",
}
INDIRECT_FUNCTIONS = {"_explain_missing", "_describe", "_discover"}
LOGGED = re.compile(r"log(ger)?\.|ImproperlyConfigured")
# The reconciler turns a backend's message for these into a note.
REWORDED = {name for name, error in vars(errors).items() if getattr(error, "code", "") in TEAM_TEXTS}


def sentences_for_teams(node, reworded=()):
    match node:
        case ast.Expr(ast.Constant()) | ast.keyword("internal"):
            return
        case ast.FunctionDef(name) if name in INDIRECT_FUNCTIONS:
            return
        case ast.Call(ast.Name("with_note"), [text, _]):
            yield from sentences_for_teams(text)
        case ast.Call(ast.Name(name), arguments) if name in reworded and "with_note" not in ast.unparse(arguments):
            return
        case ast.Call(ast.Name(name) | ast.Attribute(ast.Name(name))) if LOGGED.match(f"{name}."):
            return
        case ast.JoinedStr() | ast.Constant(str()):
            text = node.value if isinstance(node, ast.Constant) else ast.unparse(node)
            yield from [text] if " " in text else []
        case _:
            for child in ast.iter_child_nodes(node):
                yield from sentences_for_teams(child, reworded)


@pytest.mark.parametrize(
    ("source", "count"),
    [
        ('ResizeFailed("Mount it.")', 1),
        ('Permanent(with_note("Mount it.", "Mount it."))', 1),
        ('Permanent("Mount it.")', 0),
        ('Conflict("No.", internal="Mount it.")', 0),
    ],
)
def test_only_the_teams_part_counts(source, count):
    assert len(list(sentences_for_teams(ast.parse(source), REWORDED))) == count


def test_no_message_page_or_mail_gives_a_team_an_operators_advice():
    found = []
    for path in (path for package in PACKAGES for path in (ROOT / package).rglob("*")):
        name = str(path.relative_to(ROOT))
        if path.suffix not in (".py", ".html", ".txt") or OPERATORS_FILES.search(name) or name in INDIRECT:
            continue
        texts = [line for line in path.read_text().splitlines() if FOR_OPERATORS.search(line)]
        if texts and path.suffix == ".py":
            texts = sentences_for_teams(ast.parse(path.read_text()), REWORDED if "/backends/" in name else ())
        found += [f"{name}: {text}" for text in texts if FOR_OPERATORS.search(text)]
    assert not found, "\n".join(found)
