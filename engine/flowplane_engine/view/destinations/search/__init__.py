"""OpenSearch or Elasticsearch as the destination of an export."""
