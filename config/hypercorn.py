"""The web server's settings: `python -m hypercorn --config python:config.hypercorn config.asgi:application`."""

import logging
import sys

# One process with a pool of threads needs half the memory of a parent with one worker.
workers = 0
graceful_timeout = 20
# Google's load balancer reuses a connection for 600 s. If we closed it first, a request in flight would be reset.
keep_alive_timeout = 620
# At this limit Hypercorn closes an HTTP/2 connection without responding to the requests on it.
keep_alive_max_requests = sys.maxsize
# A logger without a handler of its own writes each line once, in our format.
errorlog = logging.getLogger("hypercorn")
