"""A short name for a browser, by which people recognize their own sessions."""

from __future__ import annotations

# The first match counts: Edge also names Chrome, Chrome names Safari, and Android names Linux.
_BROWSERS = {
    "Edg": "Edge",
    "OPR/": "Opera",
    "Firefox/": "Firefox",
    "FxiOS/": "Firefox",
    "Chrome/": "Chrome",
    "CriOS/": "Chrome",
    "Safari/": "Safari",
}
_SYSTEMS = {
    "Windows": "Windows",
    "iPhone": "iOS",
    "iPad": "iPadOS",
    "Android": "Android",
    "CrOS": "ChromeOS",
    "Macintosh": "macOS",
    "Linux": "Linux",
}


def browser_name(user_agent: str) -> str:
    """For example "Firefox on Linux". Any other program is named by the first word of its User-Agent header."""
    browser, system = (
        next((name for mark, name in names.items() if mark in user_agent), "") for names in (_BROWSERS, _SYSTEMS)
    )
    browser = browser or user_agent.partition(" ")[0][:40] or "Unknown browser"
    return f"{browser} on {system}" if system else browser
