"""The files of a checkout, and what they import. Nothing here needs git."""

import ast
import os
from pathlib import Path

from pathspec import GitIgnoreSpec


def list_sources(root):
    """Return the relative names of all files that a commit of the working tree would hold, sorted."""
    ignored = GitIgnoreSpec.from_lines([".git", *(root / ".gitignore").read_text().splitlines()])
    names = []
    for folder, children, files in os.walk(root):
        relative = Path(folder).relative_to(root)
        children[:] = [child for child in children if not ignored.match_file(f"{relative / child}/")]
        names += [str(relative / file) for file in files if not ignored.match_file(relative / file)]
    return sorted(name for name in names if (root / name).is_file())


def list_imports(source: Path) -> set[str]:
    """Return the top-level packages that a file imports, except in a block for type checkers."""
    names, pending = set(), [ast.parse(source.read_bytes())]
    while pending:
        match pending.pop():
            case ast.If(test=ast.Name(id="TYPE_CHECKING"), orelse=orelse):
                pending += orelse
            case ast.Import(names=aliases):
                names |= {alias.name for alias in aliases}
            case ast.ImportFrom(module=module, level=0):
                names.add(module)
            case node:
                pending += (child for child in ast.iter_child_nodes(node) if not isinstance(child, ast.expr))
    return {name.partition(".")[0] for name in names}
