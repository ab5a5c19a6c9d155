"""The Sphinx configuration of `make docs`.

The source directory is the root of the repository, so links to the README, the examples and the code resolve as they do
in plain Markdown. The pages contain no directives. The hooks below add the navigation, the docstrings of the API
and the help of the commands.
"""

import re
from collections.abc import Iterator

import click

import argosy
from argosy.cli import main

project = "Argosy"
release = argosy.__version__
extensions = ["myst_parser", "sphinx.ext.autodoc"]

root_doc = "docs/index"
include_patterns = ["*.md", "docs/**.md", "examples/**.md"]
exclude_patterns = [".*", "build", "argosy", "tests"]
myst_heading_anchors = 4
suppress_warnings = ["misc.highlighting_failure"]  # Pygments does not know all of Argosy's SQL.

default_role = "code"  # Docstrings put code between single backticks.
autodoc_default_options = {"members": True, "show-inheritance": True, "inherited-members": "BaseException, tuple"}
autodoc_member_order = "bysource"
toc_object_entries_show_parents = "hide"

html_theme = "furo"
html_show_copyright = False
html_copy_source = False

INTERNALS_INDEX = "docs/internals/index"
API_MODULES = {"docs/reference/python": ("argosy", "argosy.testing"), "docs/reference/drivers": ("argosy.dbapi",)}


def navigation(index: str) -> str:
    """Return one table of contents for each section of an index page, with the pages that the section links to."""
    tables = []
    for section in re.split(r"^## ", index, flags=re.MULTILINE)[1:]:
        caption = section.partition("\n")[0]
        pages = "\n".join(re.findall(r"\]\(([^)#]+)\.md\)", section))
        tables.append(f"\n```{{toctree}}\n:hidden:\n:caption: {caption}\n\n{pages}\n```\n")
    return "".join(tables)


def help_sections(context: click.Context) -> Iterator[str]:
    """Yield a section with the help of a command, and one for each command below it."""
    yield f"\n## {context.command_path}\n\n```text\n{context.get_help()}\n```\n"
    if isinstance(context.command, click.Group):
        for name in context.command.list_commands(context):
            command = context.command.get_command(context, name)
            yield from help_sections(click.Context(command, context, name, **command.context_settings))


def extend_page(app, name: str, source: list[str]) -> None:
    """Add the generated parts to the text of a page."""
    if name == root_doc:
        source[0] += navigation(source[0])
    elif name == INTERNALS_INDEX:  # As an orphan, it keeps its pages out of the users' navigation.
        source[0] = "---\norphan: true\n---\n" + source[0] + navigation(source[0])
    elif name in API_MODULES:
        for module in API_MODULES[name]:
            source[0] += f"\n## {module}\n\n```{{eval-rst}}\n.. automodule:: {module}\n```\n"
    elif name == "docs/reference/commands":
        context = click.Context(main, info_name="argosy", terminal_width=88, **main.context_settings)
        source[0] += "".join(help_sections(context))


def convert_docstring(app, kind, name, target, options, lines: list[str]) -> None:
    """Mark the indented examples of a docstring as code, which reStructuredText would show as quotations."""
    lines[:] = re.sub(r"^(\S.*\n\n)(?=    )", r"\1::\n\n", "\n".join(lines), flags=re.MULTILINE).split("\n")


def skip_member(app, kind, name, target, skip, options) -> bool | None:
    """Leave out the exception classes that PEP 249 repeats as attributes of a connection."""
    return True if kind == "class" and isinstance(target, type) and issubclass(target, Exception) else None


def setup(app) -> None:
    """Register the hooks."""
    app.connect("source-read", extend_page)
    app.connect("autodoc-process-docstring", convert_docstring)
    app.connect("autodoc-skip-member", skip_member)
