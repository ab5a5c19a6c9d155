"""The comparison of the keys that Argosy reads for the queries of applications with the rows that PostgreSQL reads."""
