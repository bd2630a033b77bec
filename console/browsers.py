"""Short browser names that help users recognize their sessions."""

from __future__ import annotations

# Order matters: Edge's User-Agent also contains Chrome, Chrome's contains Safari, and Android's contains Linux.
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
    """Return a name such as "Firefox on Linux". Unknown clients get the first word of their User-Agent."""
    browser, system = (
        next((name for mark, name in names.items() if mark in user_agent), "") for names in (_BROWSERS, _SYSTEMS)
    )
    browser = browser or user_agent.partition(" ")[0][:40] or "Unknown browser"
    return f"{browser} on {system}" if system else browser
