"""The requests below /view/v1. docs/view-api.md describes them."""
