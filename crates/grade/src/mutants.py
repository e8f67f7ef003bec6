"""Prints the small slips that the Python program on standard input could have, as JSON.

Each is a range of bytes and the text that replaces it, so that a mutant keeps the lines and comments of its original.
"""

from __future__ import annotations

import ast
import json
import sys
from collections.abc import Iterator
from itertools import accumulate

OTHER_COMPARISONS: dict[type[ast.cmpop], tuple[type[ast.cmpop], ...]] = {
    ast.Lt: (ast.LtE, ast.Gt),
    ast.LtE: (ast.Lt, ast.Gt),
    ast.Gt: (ast.GtE, ast.Lt),
    ast.GtE: (ast.Gt, ast.Lt),
    ast.Eq: (ast.NotEq,),
    ast.NotEq: (ast.Eq,),
    ast.In: (ast.NotIn,),
    ast.NotIn: (ast.In,),
}
SKIP = b"# no mutants"

source = sys.stdin.buffer.read()
lines = source.splitlines(keepends=True)
starts = [0, *accumulate(map(len, lines))]


def span(first: ast.expr | ast.stmt, last: ast.expr | None = None) -> tuple[int, int]:
    end = last or first
    return starts[first.lineno - 1] + first.col_offset, starts[(end.end_lineno or 1) - 1] + (end.end_col_offset or 0)


def of_expression(node: ast.expr) -> Iterator[ast.expr]:
    """A wrong comparison, or a part in the place of the whole."""
    if isinstance(node, ast.Compare) and len(node.ops) == 1:
        left, right = node.left, node.comparators[0]
        yield from (ast.Compare(left, [other()], [right]) for other in OTHER_COMPARISONS.get(type(node.ops[0]), ()))
        if isinstance(left, ast.Tuple) and isinstance(right, ast.Tuple):
            yield from (ast.Compare(one, node.ops, [right.elts[at]]) for at, one in enumerate(left.elts[: len(right.elts)]))
    elif isinstance(node, ast.BoolOp):
        for at in range(len(node.values)):
            yield ast.BoolOp(node.op, node.values[:at] + node.values[at + 1 :])
    elif isinstance(node, ast.BinOp) and isinstance(node.op, (ast.Add, ast.Sub)):
        if isinstance(node.right, ast.Constant) and isinstance(node.right.value, int):
            yield node.left
    elif isinstance(node, ast.Call) and ast.unparse(node.func) in ("min", "max") and len(node.args) == 2:
        yield from node.args


def slips(node: ast.AST, shared: set[str]) -> Iterator[tuple[tuple[int, int], str]]:
    """`shared`: the names that the function declares as global or nonlocal."""
    if isinstance(node, ast.expr):
        yield from ((span(node), f"({ast.unparse(other)})") for other in of_expression(node))
    elif isinstance(node, ast.Expr) and isinstance(node.value, (ast.Call, ast.Await)):
        if not ast.unparse(node.value).startswith(("print(", "log.", "logger.", "logging.")):
            yield span(node), "pass"
    elif isinstance(node, (ast.AugAssign, ast.Delete)):
        yield span(node), "pass"
    elif isinstance(node, ast.Assign):
        targets = [part for target in node.targets for part in (target.elts if isinstance(target, ast.Tuple) else [target])]
        if all(not isinstance(target, ast.Name) or target.id in shared for target in targets):
            yield span(node), "pass"
    elif isinstance(node, ast.If):
        yield span(node.test), "False"
    elif isinstance(node, ast.While) and ast.unparse(node.test) == "True":
        yield span(node, node.test), "for _ in range(3)"
    elif isinstance(node, ast.For):
        yield span(node.iter), f"list({ast.unparse(node.iter)})[:1]"
    elif isinstance(node, ast.With) and len(node.items) == 1 and "lock" in ast.unparse(node.items[0]).lower():
        yield span(node, node.items[0].context_expr), "if True"
    elif isinstance(node, ast.ExceptHandler) and node.type and "TimeoutError" not in ast.unparse(node.type):
        yield span(node.type), "TimeoutError"


def in_functions(node: ast.AST, shared: set[str] | None) -> Iterator[tuple[tuple[int, int], str]]:
    """Outside functions, and in `main` and `__init__`, a slip mostly keeps the program from starting."""
    if SKIP in lines[getattr(node, "lineno", 1) - 1] or isinstance(node, ast.JoinedStr):
        return
    if isinstance(node, (ast.FunctionDef, ast.AsyncFunctionDef)):
        if node.name == "main":
            return
        declarations = [it for it in ast.walk(node) if isinstance(it, (ast.Global, ast.Nonlocal))]
        shared = {name for it in declarations for name in it.names}
    if shared is not None:
        yield from slips(node, shared)
    for child in ast.iter_child_nodes(node):
        if not (isinstance(child, ast.Assign) and getattr(node, "name", "") == "__init__"):
            yield from in_functions(child, shared)


def compiles(start: int, end: int, text: str) -> bool:
    try:
        compile(source[:start] + text.encode() + source[end:], "mutant", "exec")
    except SyntaxError:
        return False
    return True


found = sorted(set(in_functions(ast.parse(source), None))) if source else []
json.dump([(start, end, text) for (start, end), text in found if compiles(start, end, text)], sys.stdout)
