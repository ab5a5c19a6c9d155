"""The text of the expressions and queries that the catalog stores."""

from argosy.sql.base.errors import SqlError
from argosy.sql.parser.pg_query.nodes import Node, Tree, unsupported
from argosy.sql.parser.pg_query.schema.tokens import Tokens
from argosy.sql.parser.pg_query.translator import Translator
from argosy.sql.parser.schema.changes import SourceExpression
from argosy.sql.parser.stored import embed_postgres


def stored_text(translator: Translator, tokens: Tokens, bracketed: bool = False) -> str:
    """Return the stored form of the text that the tokens cover."""
    return embed_postgres(translator.text[tokens[0].start : tokens[-1].end], bracketed)


def stored_expression(
    translator: Translator, node: Node, tokens: Tokens, context: str, bracketed: bool = False
) -> SourceExpression:
    """Translate an expression. `context` names its place in errors."""
    location = tokens[0].start
    require_storable(node, context, location)
    return SourceExpression(translator.expression(node), stored_text(translator, tokens, bracketed), location)


def require_storable(node: Node, context: str, location: int) -> None:
    """Raise 0A000 or 42P02 if an expression has a subquery or a parameter."""
    if _contains(node, "SubLink"):
        raise unsupported(f"a subquery in {context}", location)
    require_no_parameters(node, context, location)


def require_no_parameters(node: Node, context: str, location: int) -> None:
    """Raise 42P02 if something that will be stored has a parameter."""
    if _contains(node, "ParamRef"):
        raise SqlError("42P02", f"{context} cannot have parameters", location, "write the value as a literal")


def _contains(tree: Tree, kind: str) -> bool:
    """Return whether a parse tree has a node of this kind."""
    pending = [tree]
    while pending:
        part = pending.pop()
        if isinstance(part, dict):
            if kind in part:
                return True
            pending += part.values()
        elif isinstance(part, list):
            pending += part
    return False
