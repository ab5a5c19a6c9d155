"""The readers that only the stored data of old releases needs.

tuple_format.py  table descriptors of format 3
"""
