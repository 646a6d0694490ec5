"""Edits the settings in a values file: edit_values.py FILE < EXCERPT

Each line of the excerpt replaces the file's next line with the same key or table, which may be a comment. It
is an error if `maint init` wrote no such line.
"""

import sys
from pathlib import Path


def key(line: str) -> str:
    return line.strip().removeprefix("# ").partition(" = ")[0]


def main() -> None:
    path = Path(sys.argv[1])
    lines = path.read_text().splitlines()

    position = 0
    for wanted in filter(None, sys.stdin.read().splitlines()):
        found = [index for index in range(position, len(lines)) if key(lines[index]) == key(wanted)]
        if not found:
            sys.exit(f"error: {path} has no line for: {wanted}")
        lines[found[0]] = wanted
        position = found[0] + 1

    path.write_text("\n".join(lines) + "\n")


if __name__ == "__main__":
    main()
