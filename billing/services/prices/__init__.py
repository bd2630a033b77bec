"""Changes the prices that apply to organizations."""
