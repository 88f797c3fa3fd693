"""MkDocs hooks that adapt the manual, which is written for GitHub, to a web site."""

import posixpath
import re
from pathlib import Path

import cmarkgfm

HEADING = re.compile(r"<h\d.*?</h\d>")
LINK = re.compile(r"\[([^\]]*)\]\(([^)#\s]+)[^)\s]*\)")


def github_anchor(heading, separator):
    return re.sub(r"[^\w\- ]", "", heading.lower()).replace(" ", separator)


def on_config(config):
    """Takes the navigation from the sections of the index, which a test keeps complete."""
    config["mdx_configs"]["toc"]["slugify"] = github_anchor
    config["nav"] = ["README.md"]
    for section in Path(config["docs_dir"], "README.md").read_text(encoding="utf-8").split("\n## ")[1:]:
        pages = dict.fromkeys(target for _, target in LINK.findall(section))
        config["nav"].append({section.splitlines()[0]: list(pages)})
    return config


def on_page_markdown(markdown, page, **_):
    """Replaces links to files outside the manual with their paths in the source tree."""

    def replace(link):
        path = posixpath.normpath(posixpath.join("docs", posixpath.dirname(page.file.src_uri), link[2]))
        return link[0] if path.startswith("docs/") else f"{link[1]} (`{path}`)"

    return LINK.sub(replace, markdown)


def on_page_content(html, page, **_):
    """Renders the page again with GitHub's parser, because MkDocs' own breaks nested lists and code blocks in lists.

    The headings are kept from the first rendering, because the sidebar and the search index refer to their IDs.
    """
    headings = iter(HEADING.findall(html))
    html = HEADING.sub(lambda _: next(headings), cmarkgfm.markdown_to_html_with_extensions(page.markdown, extensions=["table"]))
    return re.sub(r'href="([^":]+)\.md\b', lambda link: f'href="{link[1].replace("README", "index")}.html', html)
