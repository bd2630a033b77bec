"""How Java treats texts, which both JUEL and the FEEL of Camunda 7's decisions follow."""
