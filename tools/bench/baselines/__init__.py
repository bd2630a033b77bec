"""The minimal REST API and the minimal queues that the product is compared with."""
