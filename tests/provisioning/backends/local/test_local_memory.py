"""Available memory, read from fake /proc and cgroup files."""

import pytest

from provisioning.backends.local.memory import read_available_mib

MIB = 1024 * 1024


@pytest.mark.parametrize(
    ("limits", "expected"),
    [
        ({}, 4000),
        ({"": 500 * MIB}, 410),
        ({"a.slice/worker.service": 600 * MIB, "a.slice": "max"}, 510),
        ({"a.slice/worker.service": 600 * MIB, "a.slice": 300 * MIB}, 210),
    ],
)
def test_the_tightest_cgroup_limit_applies(tmp_path, limits, expected):
    files = {"proc/meminfo": "MemAvailable:  4096000 kB\n", "proc/self/cgroup": "0::/a.slice/worker.service\n"}
    for group, limit in limits.items():
        memory = {"max": limit, "current": 100 * MIB, "stat": f"anon 1\ninactive_file {10 * MIB}\n"}
        files |= {f"sys/fs/cgroup/{group}/memory.{name}": value for name, value in memory.items()}
    for name, content in files.items():
        (tmp_path / name).parent.mkdir(parents=True, exist_ok=True)
        (tmp_path / name).write_text(str(content))
    assert read_available_mib(tmp_path) == expected
