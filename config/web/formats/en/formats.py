"""How the operator site shows dates: like Flowplane's messages. The console names its formats itself."""

DATE_FORMAT = "Y-m-d"
DATETIME_FORMAT = "Y-m-d H:i e"
