from sqlalchemy.dialects import registry

registry.register("argosy", "argosy.sqlalchemy", "ArgosyDialect")  # An older editable install lacks the entry point.
