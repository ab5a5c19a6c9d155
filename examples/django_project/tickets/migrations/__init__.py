"""The history of the schema, written by `manage.py makemigrations`."""
