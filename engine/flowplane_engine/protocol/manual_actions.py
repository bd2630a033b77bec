"""What the routes of manual actions share with the node and with the stalls."""

from typing import Final

# Followed by a name in `node.gateway.own_protocol`. Only the view reaches it.
MANUAL_PATH: Final = "/manual/"
SAMPLE_MESSAGE: Final = "flowplane-sample-paid"
