"""Describes the public Python names and the command lines as a contract (tests/compat/contract.py)."""

import inspect
from collections.abc import Callable, Iterator
from typing import Any

import click

import argosy
import argosy.bench.cli
import argosy.cli
import argosy.dbapi
import argosy.plugin
import argosy.testing
from tests.compat.contract import PARAMETER, Contract

Entries = Iterator[tuple[str, list[str]]]
MODULES = (argosy, argosy.dbapi, argosy.testing)
PROTOCOL_METHODS = {"__getitem__", "__setitem__", "__delitem__", "__contains__"}
PROTOCOL_METHODS |= {"__enter__", "__exit__", "__iter__", "__next__"}
# These attributes have no underscore because other modules of Argosy use them. They are not documented.
INTERNAL = {"router", "runner", "require_open", "run_statement", "execute_nowait", "fetch"}


def describe() -> Contract:
    exported = {f"{module.__name__}.{name}": getattr(module, name) for module in MODULES for name in module.__all__}
    contract = dict(describe_class("argosy_cluster", argosy.plugin.ClusterFactory))
    contract.update(describe_function("argosy_cluster()", argosy.plugin.ClusterFactory.__call__, skip=1))
    for name, value in exported.items():
        if inspect.isclass(value) and issubclass(value, BaseException):
            public = [other for other, base in exported.items() if other != name and base in value.__mro__]
            builtin = [base.__name__ for base in value.__mro__ if base.__module__ == "builtins"]
            contract[name] = [f"is a {base}" for base in public + builtin[:-2]]
        elif inspect.isclass(value) and value.__module__ not in ("builtins", "datetime"):
            contract.update(describe_class(name, value))
        elif inspect.isfunction(value):
            contract.update(describe_function(name, value))
        else:
            contract[name] = [f"equals {value!r}"] if type(value) in (str, int) else []
    contract.update(describe_command("$ argosy", argosy.cli.main))
    contract.update(describe_command("$ argosy bench", argosy.bench.cli.main))
    return contract


def describe_class(name: str, cls: type) -> Entries:
    yield name, ["class"]
    for member in dir(cls):
        if member in PROTOCOL_METHODS or not (member.startswith("_") or member in INTERNAL):
            value = getattr(cls, member)
            if inspect.isfunction(value):
                yield from describe_function(f"{name}.{member}", value, skip=1)
            else:
                yield f"{name}.{member}", ["attribute"]


def describe_function(name: str, function: Callable[..., Any], skip: int = 0) -> Entries:
    inner = inspect.unwrap(function)
    yield name, ["async" if inspect.iscoroutinefunction(inner) or inspect.isasyncgenfunction(inner) else "sync"]
    for position, each in enumerate(list(inspect.signature(function).parameters.values())[skip:]):
        if each.kind is each.VAR_POSITIONAL:
            yield f"{name}{PARAMETER}*", ["optional", f"position {position}"]
        elif each.kind is each.VAR_KEYWORD:
            yield f"{name}{PARAMETER}**", ["optional"]
        else:
            properties = [] if each.default is each.empty else ["optional", f"default {each.default!r}"]
            properties += [] if each.kind is each.KEYWORD_ONLY else [f"position {position}"]
            if each.kind is each.POSITIONAL_ONLY or name.rpartition(".")[2] in PROTOCOL_METHODS:
                yield f"{name}{PARAMETER}{position}", properties  # callers never spell its name
            else:
                yield f"{name}{PARAMETER}{each.name}", properties


def describe_command(name: str, command: click.Command) -> Entries:
    yield name, ["command"]
    arguments = [each for each in command.params if isinstance(each, click.Argument)]
    for each in command.params:
        info = each.to_info_dict()
        properties = ["flag" if info.get("is_flag") else "takes a value"]
        properties += [] if each.required else ["optional"]
        properties += ["repeatable"] if each.multiple or each.nargs == -1 else []
        properties += [f"accepts {choice}" for choice in getattr(each.type, "choices", ())]
        properties += [f"reads ${each.envvar}"] if each.envvar else []
        properties += [f"default {info['default']!r}"] if type(info["default"]) in (str, int, float) else []
        spellings = [f"argument {arguments.index(each)}"] if each in arguments else each.opts + each.secondary_opts
        for spelling in spellings:
            yield f"{name}{PARAMETER}{spelling}", properties
    for word, subcommand in getattr(command, "commands", {}).items():
        yield from describe_command(f"{name} {word}", subcommand)
