"""The in-process part of `tools.bench.api`: statements and CPU per request, for Flowplane and for bare views.

Each request is a WSGI call through the whole application. Sockets and HTTP parsing are left out, because they cost both
sides the same. CPU is measured for this process and, through the kernel, for its database backend.
"""

import os

import django

# The modules of this package import models.
os.environ.setdefault("DJANGO_SETTINGS_MODULE", "tools.bench.baselines.bare_settings")
django.setup()
