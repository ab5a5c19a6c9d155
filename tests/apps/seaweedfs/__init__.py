"""Backups in the S3 storage of a real SeaweedFS server. It keeps its files in the current folder."""
