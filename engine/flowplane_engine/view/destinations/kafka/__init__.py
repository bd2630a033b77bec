"""A tenant's Kafka, for sources and exports. Only `settings` and `errors` can be imported without loading aiokafka."""
