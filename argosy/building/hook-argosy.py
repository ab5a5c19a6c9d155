"""The settings with which PyInstaller bundles Argosy."""

from argosy.runtime.preload import NODE_MODULES

# A build with `--optimize` loads the source, which still has the assertions (argosy/loading.py).
module_collection_mode = "pyz+py"
hiddenimports = list(NODE_MODULES)
