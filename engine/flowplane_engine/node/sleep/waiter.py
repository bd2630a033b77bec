"""All that is left of a sleeping node. It starts the engine again for a connection, or at its time.

It runs as a script, and imports next to nothing, because its memory is the cost of a sleeping cluster. It handles no
signal, so SIGTERM ends it at any moment.
"""

import posix
import select
import sys
import time

# The system clock may jump, or the machine may be suspended.
_CHECK_SECONDS = 30.0


def main() -> None:
    """Wait, and become the engine. `handover.become_waiter` writes the arguments."""
    numbers, asleep_file, waking_file, *engine = sys.argv[1:]
    wake_at, listener, *locks = map(int, numbers.split(","))
    steady_wake_at = time.monotonic() + wake_at - time.time()
    clients = select.poll()
    clients.register(listener, select.POLLIN)
    while (seconds := min(wake_at - time.time(), steady_wake_at - time.monotonic(), _CHECK_SECONDS)) > 0:
        if clients.poll(1000 * seconds):
            break
    # The engine takes them again.
    for lock in locks:
        posix.close(lock)
    try:
        posix.rename(asleep_file, waking_file)
    finally:
        # The control plane may have renamed the file already.
        posix.execv(engine[0], engine)


if __name__ == "__main__":
    main()
