"""Code and docs use one word for one thing; CONTRIBUTING.md has the rules."""

import re
from collections import Counter
from pathlib import Path

import pytest

ROOT = Path(__file__).parents[2]
PRODUCT = ("billing", "common", "config", "console", "provisioning", "tenants")
FOLDERS = (*PRODUCT, "charts", "client", "docs", "embedded", "engine", "examples", "flowplane", "tests", "tools")
SUFFIXES = {".py", ".html", ".txt", ".md", ".yaml", ".tpl", ".json", ".js", ".css", ".sql", ".service", ".go"}
# Migrations, generated files, caches, and the files that list avoided words.
EXEMPT = r"/migrations/|/golden|(?<!docs)/build/|/\.|rest-schemas|external_names|test_vocabulary"

# A pattern to avoid -> the word to use.
PREFERRED = {
    "wish(es|ed)?": "desired state, change",
    "sights?|lookout|holdings": "observed state",
    "(a|the|each|every|next|one|per|take|takes|overdue) turns?": "reconciliation",
    "rings?|rung|ringing|doorbell|wake ?ups?": "enqueue, notify",
    "sweeps?|sweeper|chores?": "poll, periodic task",
    "lanes?": "shard",
    "deaths?|parked": "worker crash, quarantined",
    "turnstile": "shared lock",
    "(lease|data|access) epochs?": "fencing token, timeline, token version",
    "on hold|held back": "paused",
    "unexplained": "unrequested",
    "beats?": "sequence number, heartbeat",
    "set back": "stale",
    "on trial": "rolling out",
    "way back|withdrawn?|withdrawal": "undo, roll back",
    "lets? go": "discard",
    "foresees?|foreseen": "simulate, preview",
    "call(s|ed)?( it)? off": "cancel",
    "throw away cop(y|ies)": "temporary copy",
    "belongings": "resources",
    "tombstones?": "soft-deleted row",
    "departures?": "relocation",
    "leftovers?": "orphan",
    "heal(s|ed|ing)?": "repair",
    "entrance": "proxy",
    "doors?": "API, client",
    "plan types?": "size",
    "on offer": "available",
    "brokers": "nodes",
    "anew": "again",
}
AVOIDED = re.compile(rf"\b(?:{'|'.join(PREFERRED)})\b")

# External names keep their spelling. They appear as a string without spaces, in backticks, or as a link's target.
QUOTED_NAME = re.compile(r"""(["'])[^\s"']*\1|`[^`]*`|\]\([^)]*\)|\bflowplane[_.][\w/-]+""")
# These are also written without quotes: API fields, columns, chart values, alerts, flags, events and a make target.
BARE_NAME = re.compile(
    r"plan_type = serializers|plan_type = forms|plan_type_id|lease_epoch|data_epoch|set_back_at|--data-epoch|dataEpoch"
    r"|beginAnew|letGo|\.brokers|brokers[:=]|withdraw=|Flowplane[A-Z]\w+|bench-doors|ClockSetBack|clock_set_back"
)
EXTERNAL_NAMES_IN = {
    "client/flowplane_client/cli/clusters.py": {"plan type"},
    "docs/run/terraform.md": {"plan type"},
    "engine/flowplane_engine/node/partitions/background.py": {"wakeup"},
    "engine/tests/languages/bpmn/test_graph.py": {"lane"},
    "provisioning/sql.py": {"deaths"},
    "tests/charts/trial/test_page.py": {"plan type"},
    "tests/e2e/test_terraform.py": {"plan type"},
    "tests/provisioning/sizes.py": {"brokers"},
    "provisioning/api/schemas/backups.py": {"brokers"},
    "provisioning/api/schemas/catalogue.py": {"brokers", "plan type", "plan types"},
    "provisioning/api/schemas/clusters.py": {"brokers"},
    "provisioning/api/schemas/operations.py": {"foreseen", "way back"},
}


def avoided_words(line):
    """Return the avoided words in a line, including those inside identifiers."""
    line = BARE_NAME.sub("|", QUOTED_NAME.sub("|", line))
    words = re.sub(r"[_-]|(?<=[a-z])(?=[A-Z])", " ", line).lower()
    return {match[0] for match in AVOIDED.finditer(words)}


def files_in(folders):
    for folder in folders:
        for path in (ROOT / folder).rglob("*"):
            if path.suffix in SUFFIXES and not re.search(EXEMPT, str(path.relative_to(ROOT))):
                yield path


@pytest.mark.parametrize(
    ("line", "found"),
    [
        ("def last_sight(row: PlanType):", {"sight", "plan type"}),
        ('raise Conflict("Call it off first.")', {"call it off"}),
        ('fields = {"plan_type": size}  # a string, like `set_back`', set()),
    ],
)
def test_avoided_words_are_found_except_in_external_names(line, found):
    assert avoided_words(line) == found


def test_code_and_docs_use_the_preferred_words():
    problems = []
    for path in (*ROOT.glob("*.md"), ROOT / "Makefile", *files_in(FOLDERS)):
        name = str(path.relative_to(ROOT))
        for number, line in enumerate(path.read_text().splitlines(), 1):
            for word in avoided_words(line) - EXTERNAL_NAMES_IN.get(name, set()):
                preferred = next(better for pattern, better in PREFERRED.items() if re.fullmatch(pattern, word))
                problems.append(f"{name}:{number}: instead of “{word}”, write: {preferred}")
    assert not problems, "\n".join(problems)


def test_no_two_public_classes_share_a_name():
    source = "".join(path.read_text() for path in files_in(PRODUCT) if path.suffix == ".py")
    names = Counter(re.findall(r"^class ([A-Z]\w+)", source, re.MULTILINE))
    assert [name for name, count in names.items() if count > 1] == ["Command"]  # Django requires that name
