"""The MCP server. Only `flowctl mcp` loads it."""
