"""The REST interface (v2) of the official clients, translated to the gateway's calls."""

from flowplane_engine.node.rest.service import RestService

__all__ = ["RestService"]
