"""The shop of `order_fulfilment` without an engine: services that react to each other's CloudEvents on Kafka."""
