"""The settings with which PyInstaller bundles Argosy."""

# A build with `--optimize` loads the source, which still has the assertions (argosy/loading.py).
module_collection_mode = "pyz+py"
hiddenimports = ["argosy.node.base.version", "argosy.runtime.preload"]
