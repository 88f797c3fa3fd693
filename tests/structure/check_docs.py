"""Checks the documents: links lead somewhere, pages are short, diagrams are current, and the index has all pages."""

import hashlib
import os
import re
from pathlib import Path

PAGE_LINES_MAX = 280
INDEX = "docs/README.md"
GENERATED = tuple(f"docs/reference/{name}.md" for name in ("cli", "commands", "metrics", "settings"))
# A page that explains a design with diagrams and worked examples needs more room.
DESIGN_PAGE_LINES_MAX = 560
# Comments and messages in these folders may name a page.
NAMING_FOLDERS = ("base", "raft", "resp", "storage", "server", "client", "scripts", "packaging", "docker", "tests", ".github")

CODE_BLOCK = re.compile(r"^```.*?^```", re.MULTILINE | re.DOTALL)
CODE_SPAN = re.compile(r"`[^`\n]*`")
HEADING = re.compile(r"^#+ (.*)", re.MULTILINE)
LINK = re.compile(r"\]\(([^)#\s]*)(?:#([^)\s]*))?\)")
NAMED_PAGE = re.compile(r"(?<![\w/.])docs/[\w/-]+\.md")


def prose(path):
    return CODE_BLOCK.sub("", path.read_text(encoding="utf-8"))


def anchors(path):
    """The anchors of the headings, as GitHub makes them."""
    return {re.sub(r"[^\w\- ]", "", text.lower()).replace(" ", "-") for text in HEADING.findall(prose(path))}


def links(page):
    """Yields the file and the anchor of each link within the project."""
    for target, anchor in LINK.findall(CODE_SPAN.sub("", prose(page))):
        if ":" not in target:
            yield (Path(os.path.normpath(page.parent / target)) if target else page), anchor


def check_links(root):
    for page in sorted([*root.glob("*.md"), *root.glob(".github/*.md"), *root.glob("docs/**/*.md")]):
        for target, anchor in links(page):
            name = os.path.relpath(target, root)
            if not target.exists():
                yield f"{page.relative_to(root)}: a link leads to {name}, which does not exist"
            elif anchor and anchor not in anchors(target):
                yield f"{page.relative_to(root)}: {name} has no heading #{anchor}"


def check_named_pages(root):
    for path in sorted(path for folder in NAMING_FOLDERS for path in (root / folder).rglob("*")):
        if not path.is_file() or {"node_modules", "__pycache__", "structure"} & set(path.relative_to(root).parts):
            continue
        for name in NAMED_PAGE.findall(path.read_text(encoding="utf-8", errors="replace")):
            if not (root / name).exists():
                yield f"{path.relative_to(root)}: there is no page {name}"


def check_pages(root):
    index = root / INDEX
    if not index.exists():
        return
    listed = {index} | {target for target, _ in links(index)}
    for page in sorted(root.glob("docs/**/*.md")):
        name = str(page.relative_to(root))
        text = page.read_text(encoding="utf-8")
        lines = text.count("\n")
        limit = DESIGN_PAGE_LINES_MAX if "pictures/diagrams/" in text else PAGE_LINES_MAX
        if page not in listed:
            yield f"{INDEX} has no link to {name}"
        if lines > limit and name not in GENERATED:
            yield f"{name}: {lines} lines; above {limit}, shorten or divide a page"


def check_diagrams(root):
    for source in sorted([*root.glob("docs/**/*.dot"), *root.glob("docs/**/*.msc")]):
        picture = source.with_suffix(".svg")
        if not picture.exists() or hashlib.sha256(source.read_bytes()).hexdigest() not in picture.read_text(encoding="utf-8"):
            yield f"{picture.relative_to(root)} is out of date: run scripts/dev/diagrams.sh"


def problems(root):
    root = Path(root).resolve()
    yield from check_links(root)
    yield from check_named_pages(root)
    yield from check_pages(root)
    yield from check_diagrams(root)
