"""Copies the manual into a directory for mdBook, and writes its navigation. Run it in the repository's root.

The navigation is the contents in runbooks/README.md. An index there, such as that of the reasons, has the pages of its
directory below it. A browser would download a linked source file, so each becomes a page with a code block.
"""

import os
import re
import shutil
import sys
from pathlib import Path

FRONT = Path("README.md")
CONTENTS = Path("runbooks/README.md")
IMAGES = {".png", ".svg"}
LANGUAGES = {".rs": "rust,noplayground", ".toml": "toml", ".yaml": "yaml", ".py": "python"}

# The target of a link or an image, without its anchor. An address with a scheme does not match.
LINK = re.compile(r'(?:(?<=\]\()|(?<=<img src="))[^)#:"\s]+(?=[)#"])')
ENTRY = re.compile(r"- \[(.+?)\]\((.+?)\)")


def resolve(page: Path, link: str) -> Path:
    """Returns the file or directory that a link on this page leads to."""
    target = Path(os.path.normpath(page.parent / link))
    if not target.exists() or ".." in target.parts:
        sys.exit(f"error: {page} links to {link}, which is not in the repository")
    return target / "README.md" if (target / "README.md").exists() else target


def place(source: Path) -> Path:
    """Returns the path in the site. Many web servers hide a name that begins with a dot."""
    path = Path(*(part.lstrip(".") for part in source.parts))
    return path if source.suffix in {".md", *IMAGES} else path.with_name(f"{path.name}.md")


def as_markdown(source: Path) -> str:
    if source.is_dir():
        return f"# {source}\n\n" + "".join(f"- [{path.name}]({source.name}/{path.name})\n" for path in sorted(source.iterdir()))
    text = source.read_text(encoding="utf-8")
    if source.suffix == ".md":
        return text
    return f"# {source}\n\n``````{LANGUAGES.get(source.suffix, 'text')}\n{text}``````\n"


def copy(source: Path, site: Path) -> list[Path]:
    """Copies a file into the site, and returns what it links to."""
    destination = site / place(source)
    destination.parent.mkdir(parents=True, exist_ok=True)
    if source.suffix in IMAGES:
        shutil.copy(source, destination)
        return []

    targets: list[Path] = []

    def relink(link: re.Match[str]) -> str:
        targets.append(resolve(source, link[0]))
        return os.path.relpath(place(targets[-1]), place(source).parent)

    text = as_markdown(source)
    has_links = source.is_dir() or source.suffix == ".md"
    destination.write_text(LINK.sub(relink, text) if has_links else text, encoding="utf-8")
    return targets


def entry(source: Path, title: str = "", indent: str = "") -> str:
    heading = as_markdown(source).partition("\n")[0].removeprefix("# ")
    return f"{indent}- [{title or heading}]({place(source)})"


def navigation(pages: list[Path]) -> str:
    lines = [entry(FRONT, "Overview"), entry(CONTENTS, "Contents")]
    listed = {FRONT, CONTENTS}

    for line in CONTENTS.read_text(encoding="utf-8").splitlines():
        if line.startswith("### "):
            lines += ["", line.removeprefix("##"), ""]
        elif found := ENTRY.match(line):
            page = resolve(CONTENTS, found[2])
            is_index = page.name == "README.md" and page.parts[0] == "runbooks"
            below = [other for other in pages if is_index and other.parent == page.parent and other != page]
            lines += [entry(page, found[1]), *(entry(other, indent="  ") for other in below)]
            listed.update([page, *below])

    # mdBook builds only what the navigation lists.
    rest = [page for page in pages if page not in listed]
    lines += ["- [Other pages and files]()", *(entry(page, str(page), "  ") for page in rest)]
    return "\n".join(lines) + "\n"


def main() -> None:
    site = Path(sys.argv[1])
    waiting = [FRONT, *Path("runbooks").rglob("*.md")]
    copied: set[Path] = set()
    while waiting:
        source = waiting.pop()
        if source not in copied:
            copied.add(source)
            waiting += copy(source, site)

    pages = sorted(source for source in copied if source.suffix not in IMAGES)
    (site / "SUMMARY.md").write_text(navigation(pages), encoding="utf-8")


if __name__ == "__main__":
    main()
