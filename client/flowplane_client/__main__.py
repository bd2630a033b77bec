"""`python -m flowplane_client` is `flowctl`."""

from flowplane_client.cli.main import main

main(prog_name="flowctl")
