"""The examples in the operators’ guides, compared with the product."""
