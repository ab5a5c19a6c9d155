"""The list of shortcuts by name. Each module of this package has those of one part in its `SHORTCUTS`."""

from importlib import import_module
from pkgutil import iter_modules

_ALL = [each for module in iter_modules(__path__) for each in import_module(f"{__name__}.{module.name}").SHORTCUTS]
SHORTCUTS = {each.name: each for each in _ALL}
assert len(SHORTCUTS) == len(_ALL), "each shortcut needs a name of its own"
