"""Development tools. They run in a checkout, and neither the wheel nor the image contains them."""
