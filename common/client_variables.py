"""The variables of flowctl and Terraform. The servers' commands often run in the same shell, and ignore them."""

CLIENT_VARIABLES = frozenset(
    f"FLOWPLANE_{name}"
    for name in (
        *("URL", "CA_BUNDLE", "TOKEN", "CLIENT_ID", "CLIENT_SECRET", "IDENTITY_TOKEN_FILE", "AUDIENCE"),
        *("CONTEXT", "CONTEXTS_FILE"),
        *("SOURCE_USER", "SOURCE_PASSWORD", "SOURCE_TOKEN", "SOURCE_CA_BUNDLE"),
        *("SOURCE_TOKEN_FILE", "SOURCE_TOKEN_URL", "SOURCE_CLIENT_ID", "SOURCE_CLIENT_SECRET"),
        *("SOURCE_SCOPE", "SOURCE_AUDIENCE"),
    )
)
