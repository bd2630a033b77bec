"""What Flowplane still does for former engines (releases 8.x): it observes them, and retires them on request.

Higher layers import these modules, and lower ones call `domain.former.FormerHook`. This module imports nothing, because
`policy`, `local` and `kubernetes` must load without Django.
"""
