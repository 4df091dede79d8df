"""MkDocs hooks that let the same Markdown work in the repository and on the site.

They add the top-level pages and the style sheet to the site, and turn links to other repository files into links to the repository.
"""

import logging
import posixpath
import re
from pathlib import Path

from mkdocs.config.defaults import MkDocsConfig
from mkdocs.structure.files import File, Files
from mkdocs.structure.pages import Page

ROOT = Path(__file__).resolve().parents[2]
# The top-level pages, by their names on the site.
TOP_LEVEL = {
    "index.md": "README.md",
    "changelog.md": "CHANGELOG.md",
    "architecture.md": "ARCHITECTURE.md",
    "contributing.md": "CONTRIBUTING.md",
}
RELATIVE_LINK = re.compile(r"\]\(([^)#:\s]+)(#[^)]*)?\)")

log = logging.getLogger("mkdocs.hooks")


def on_files(files: Files, config: MkDocsConfig) -> Files:
    for name, source in TOP_LEVEL.items():
        files.append(File.generated(config, name, abs_src_path=str(ROOT / source)))
    files.append(File.generated(config, "site.css", abs_src_path=str(Path(__file__).with_name("site.css"))))
    return files


def repository_path(site_path: str) -> str:
    return TOP_LEVEL.get(site_path, f"docs/{site_path}")


def on_page_markdown(markdown: str, page: Page, config: MkDocsConfig, files: Files) -> str:
    on_site = {repository_path(f.src_uri): f.src_uri for f in files if f.inclusion.is_included()}
    source = repository_path(page.file.src_uri)

    def rewrite(link: re.Match[str]) -> str:
        target = posixpath.normpath(posixpath.join(posixpath.dirname(source), link[1]))
        anchor = link[2] or ""
        if target in on_site:
            return f"]({posixpath.relpath(on_site[target], posixpath.dirname(page.file.src_uri) or '.')}{anchor})"
        if not (ROOT / target).exists():
            log.warning("%s links to %s, which does not exist", source, target)
        return f"]({config.repo_url}/blob/main/{target}{anchor})"

    return RELATIVE_LINK.sub(rewrite, markdown)
