"""The definitions of PostgreSQL's system catalog, which the parser and the planner need. It has no rows here.

    backend         what a PostgreSQL session tells the catalog about itself
    extensions      the extensions that can be created
    keys            the columns by which rows are looked up
    named_oid       the values of regclass and the other reg* types
    names           the keywords, and the quoting and parsing of names
    qualified       the names of objects in schemas, and the search path
    relations       the names, OIDs and columns of the system tables
    catalog_tables  the column lists of pg_catalog's tables
    catalog_views   the column lists of pg_catalog's views
    standard_views  the column lists of information_schema
    signatures      the signatures of the system functions

sql_lite_frontend/system/ computes the rows and the functions' results.
"""
