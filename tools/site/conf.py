"""Sphinx configuration for `make docs`, which builds the site from the repository's Markdown pages."""

from __future__ import annotations

import re
from pathlib import Path
from typing import Any

from zetcd import __version__

ROOT = Path(__file__).parents[2]

project = "zetcd"
release = __version__
extensions = ["myst_parser", "sphinx.ext.autodoc", "sphinx.ext.napoleon"]
root_doc = "README"
include_patterns = [
    "*.md",
    "bench/results/README.md",
    "docs/**",
    "clients/*.md",
    "clients/*/README.md",
    "protocol/**.md",
    "tests/**/README.md",
]
exclude_patterns = [".*", "build", "**/node_modules", "**/target"]
smartquotes = False
highlight_language = "none"
myst_heading_anchors = 4

default_role = "literal"
add_module_names = False
autodoc_preserve_defaults = True
python_maximum_signature_line_length = 100

html_theme = "furo"
html_title = f"zetcd {release}"
html_favicon = str(ROOT / "zetcd/gateway/console/icon.svg")
html_copy_source = html_show_copyright = html_show_sphinx = False
html_extra_path = ["index.html"]
html_static_path = html_css_files = ["site.css"]


def _pages(text: str) -> list[str]:
    """Return the pages of the manual that a section of its index links to."""
    return [f"docs/{each}" for each in dict.fromkeys(re.findall(r"\]\(([\w/-]+)\.md\)", text))]


def _toctree(caption: str, pages: list[str]) -> str:
    return "\n".join(
        ["", "```{toctree}", ":hidden:", f":caption: {caption}", "", *pages, "```", ""]
    )


def _navigation() -> str:
    """Return the sidebar, which mirrors the sections of the manual's index and lists each page once."""
    trees = [_toctree("Start", ["docs/README", "CHANGELOG"])]
    listed: set[str] = set()
    for section in (ROOT / "docs/README.md").read_text().split("\n## ")[1:]:
        pages = [each for each in _pages(section) if each not in listed]
        listed.update(pages)
        if (clients := "docs/coding/clients") in pages:
            pages.insert(pages.index(clients) + 1, "docs/coding/python-reference")
        trees.append(_toctree(section.partition("\n")[0], pages))
    return "".join(trees)


def _adapt(app: Any, name: str, source: list[str]) -> None:
    """Adapt a Markdown page written for a repository browser so that it works on the documentation site."""
    path = Path(app.env.doc2path(name))
    if path.suffix != ".md":
        return

    def link(found: re.Match[str]) -> str:
        # The site has no directory listings.
        if (path.parent / found[2] / "README.md").exists():
            return f"[{found[1]}]({found[2].rstrip('/')}/README.md)"
        return found[1] if (path.parent / found[2]).is_dir() else found[0]

    text = re.sub(r"\[([^]\n]+)\]\(([\w./-]+)\)", link, source[0])
    text = text.replace("```rust,no_run", "```rust").replace("```haproxy", "```text")
    # Pages that are not in the sidebar, such as those of the test suites, are reachable through links and search.
    source[0] = text + _navigation() if name == root_doc else f"---\norphan: true\n---\n{text}"


def setup(app: Any) -> None:
    app.connect("source-read", _adapt)
