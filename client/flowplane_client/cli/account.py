"""Commands for logins, contexts and usage."""

from __future__ import annotations

import re
import sys
from contextlib import closing
from typing import Any

import click

from flowplane_client.cli import output
from flowplane_client.cli.common import get_client, get_option
from flowplane_client.contexts import Config, Context, changing_config, read_config
from flowplane_client.environment import read_variable
from flowplane_client.errors import FlowplaneError, InvalidRequest
from flowplane_client.logins import log_in, log_out
from flowplane_client.transport import Transport, clean_url


def _chosen_name() -> str:
    return get_option("context") or read_variable("FLOWPLANE_CONTEXT")


def _find_name(config: Config, new: Context) -> str:
    """Return the organization's name for a shell, with a number if another organization's context has it."""
    target = (new.url, new.organization_id)
    taken = {name for name, it in config.contexts.items() if (it.url, it.organization_id) != target}
    base = re.sub(r"\W+", "-", new.organization_name.lower()).strip("-") or "default"
    return next(name for name in (base, *(f"{base}-{n + 2}" for n in range(len(taken)))) if name not in taken)


@click.command()
@click.argument("url", required=False)
@click.option(
    "--ca-bundle",
    type=click.Path(dir_okay=False),
    help="A PEM file with a private certificate authority. Later commands read the file again.",
)
@click.option("--scope", multiple=True, help="Ask only for this scope, such as clusters:read.")
@click.option("--no-browser", is_flag=True, help="Only print the login page's address, without opening a browser.")
def login(url: str | None, ca_bundle: str | None, scope: tuple[str, ...], no_browser: bool) -> None:
    """Log in with a browser, which may be on another machine.

    The login becomes the current context, named by --context or after its organization. URL defaults to the current
    context's. Changing members, billing, API credentials, webhooks or the organization needs --scope.
    """
    with changing_config() as config:
        known = config.contexts.get(_chosen_name()) or config.contexts.get(config.current)
    if not (url := url or read_variable("FLOWPLANE_URL") or (known.url if known else "")):
        raise InvalidRequest("Give Flowplane's address: `flowctl login https://flowplane.example.com`.")
    known_bundle = known.ca_bundle if known and known.url == clean_url(url) else None

    def show_code(device: dict[str, Any]) -> None:
        page = device.get("verification_uri_complete") or device["verification_uri"]
        output.tell(f"Open {page}", f"and confirm the code {device['user_code']}.")
        if sys.stderr.isatty() and not no_browser and re.fullmatch(r"https?://[\w.:/?=-]+", page):
            click.launch(page)

    with closing(Transport(url, ca_bundle or read_variable("FLOWPLANE_CA_BUNDLE") or known_bundle)) as transport:
        new = log_in(transport, " ".join(scope).replace(",", " ").split(), show_code)
    with changing_config() as config:
        name = config.current = _chosen_name() or _find_name(config, new)
        replaced, config.contexts[name] = config.contexts.get(name), new
    try:
        if replaced:
            log_out(replaced)
    except FlowplaneError as error:
        output.tell(f"Warning: End this context's previous login in the console. {error}")
    output.print_result(_describe(config, name), [f"Logged in to {new.organization_name}, as the context “{name}”."])


@click.command()
@click.option("--local", is_flag=True, help="Only delete the context, for an installation that is gone.")
def logout(local: bool) -> None:
    """End a login, and delete its context."""
    with changing_config() as config:
        context = config.find(name := _chosen_name() or config.current)
        if not local:
            log_out(context)
        del config.contexts[name]
        if config.current == name:
            config.current = ""
    output.print_result({"name": name}, [f"Logged out of “{name}”."])


@click.command()
def whoami() -> None:
    """Show who you are to Flowplane, and what you may do."""
    me = get_client().get_me() | {"url": get_client().url}
    output.print_result(me, output.format_fields(me, "name=label kind url organization_id permissions"))


@click.group()
def contexts() -> None:
    """Switch between logins."""


def _describe(config: Config, name: str) -> dict[str, Any]:
    it = config.find(name)
    return {"name": name, "is_current": name == config.current, "organization": it.organization_name, "url": it.url}


@contexts.command("list")
def list_contexts() -> None:
    """List the logins on this machine."""
    config = read_config()
    output.print_list((_describe(config, name) for name in config.contexts), "name current=is_current organization url")


@contexts.command()
@click.argument("name", shell_complete=lambda _c, _p, text: [n for n in read_config().contexts if n.startswith(text)])
def use(name: str) -> None:
    """Make a context the current one."""
    with changing_config() as config:
        config.find(name)
        config.current = name
    output.print_result(_describe(config, name), [f"The current context is “{name}”."])


@click.command()
@click.option("--month", metavar="YYYY-MM", help="Default: the running month.")
def usage(month: str | None) -> None:
    """Show a month's usage and cost, without tax."""
    used = get_client().get_usage(month=month)

    def with_cost(items: list[Any]) -> list[Any]:
        return [it | {"cost": output.format_money(it["amount"], used["currency"])} for it in items]

    totals = [{"description": f"Total for {used['month']}", "amount": used["net"]}]
    if used["forecast"]:
        totals.append({"description": "Forecast", "amount": used["forecast"]["net"]})
    by_cluster = output.format_table(with_cost(used["resources"]), "cluster=name region cost quantities")
    by_charge = output.format_table(with_cost(used["lines"] + totals), "charge=description cost")
    output.print_result(used, [*by_cluster, "Time is in seconds, and storage in MiB-seconds.", " ", *by_charge])
