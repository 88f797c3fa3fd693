"""MkDocs hooks that adapt the manual, which is written for GitHub, to a web site."""

import itertools
import posixpath
import re
from pathlib import Path

import cmarkgfm
from mkdocs.structure.files import File

CHANGELOG = "CHANGELOG.md"  # the only page from outside docs/
HEADING = re.compile(r"<h\d.*?</h\d>")
LINK = re.compile(r"\[([^\]]*)\]\(([^)#\s]+)[^)\s]*\)")
TABLE = re.compile(r"<table>.*?</table>", re.DOTALL)
# A table with a longer cell contains sentences rather than figures.
SHORT_CELL_MAX = 60


def github_anchor(heading, separator):
    return re.sub(r"[^\w\- ]", "", heading.lower()).replace(" ", separator)


def navigation_of(text, level):
    """The pages that the text links to, grouped by its headings from this level down."""
    introduction, *sections = text.split(f"\n{'#' * level} ")
    pages = dict.fromkeys(target.removeprefix("../") for _, target in LINK.findall(introduction))
    return [*pages, *({section.splitlines()[0]: navigation_of(section, level + 1)} for section in sections)]


def on_config(config):
    """Takes the navigation from the sections of the index, which a test keeps complete."""
    config["mdx_configs"]["toc"]["slugify"] = github_anchor
    index = Path(config["docs_dir"], "README.md").read_text(encoding="utf-8")
    config["nav"] = [{"Home": "README.md"}, "getting-started.md", *navigation_of(index[index.index("\n## "):], 2)]
    return config


def on_files(files, config):
    files.append(File(CHANGELOG, Path(config["docs_dir"]).parent, config["site_dir"], config["use_directory_urls"]))
    return files


def on_page_markdown(markdown, page, config, **_):
    """Replaces links to files outside the manual with their paths in the source tree, and file names of pages with their titles."""

    def replace(link):
        if page.file.src_uri == CHANGELOG:
            path, relocated = link[2], link[0].replace("](docs/", "](")
        else:
            path = posixpath.normpath(posixpath.join("docs", posixpath.dirname(page.file.src_uri), link[2]))
            relocated = link[0]
        if path == CHANGELOG:
            return link[0].replace("](../", "](")
        if not path.startswith("docs/"):
            return f"{link[1]} (`{path}`)"
        if not link[1].endswith(".md"):
            return relocated
        title = Path(config["docs_dir"], "..", path).read_text(encoding="utf-8").partition("\n")[0].removeprefix("# ")
        return relocated.replace(link[1], title, 1)

    return LINK.sub(replace, markdown)


def cell_texts(table, tag):
    return [re.sub(r"<.*?>", "", cell) for cell in re.findall(rf"<{tag}\b.*?</{tag}>", table)]


def with_labels(table):
    """Labels each cell of a table of sentences with its column, so that manual.css can stack the cells on a phone."""
    if all(len(text) <= SHORT_CELL_MAX for text in cell_texts(table, "td")):
        return table
    labels = itertools.cycle(cell_texts(table, "th"))
    return re.sub("<td", lambda _: f'<td data-label="{next(labels)}"', table).replace("<table>", "<table data-stacked>")


def on_page_content(html, page, **_):
    """Renders the page again with GitHub's parser, because MkDocs' own breaks nested lists and code blocks in lists.

    The headings are kept from the first rendering, because the sidebar and the search index refer to their IDs.
    """
    headings = iter(HEADING.findall(html))
    html = HEADING.sub(lambda _: next(headings), cmarkgfm.markdown_to_html_with_extensions(page.markdown, extensions=["table"]))
    html = TABLE.sub(lambda table: with_labels(table[0]), html)
    return re.sub(r'href="([^":]+)\.md\b', lambda link: f'href="{link[1].replace("README", "index")}.html', html)
