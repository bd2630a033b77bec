"""An assertion for refused calls."""

from contextlib import contextmanager

import grpc
import pytest


@contextmanager
def refused(status, text=""):
    """Expect a call to end with this status, and a message that holds the text."""
    with pytest.raises(grpc.RpcError) as error:
        yield
    assert (error.value.code(), text in error.value.details()) == (status, True), error.value.details()
