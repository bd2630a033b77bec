"""The instructions with which clients of Camunda 7 start an instance anywhere, or modify a running one."""
