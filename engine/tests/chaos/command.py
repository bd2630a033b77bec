"""The command that starts `tests.chaos.run` in namespaces of its own."""

import sys

# They need no root, and everything in them ends with the run. The shell collects the processes that lose their parents.
NAMESPACES = ["unshare", "--user", "--map-root-user", "--net", "--mount-proc", "--pid", "--fork", "--kill-child"]
SHELL = ["sh", "-c", 'PATH="$PATH:/usr/sbin"; "$@"; exit $?', "sh"]
RUN = [*NAMESPACES, *SHELL, sys.executable, "-u", "-m", "tests.chaos.run"]
