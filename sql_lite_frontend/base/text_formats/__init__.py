"""The text that PostgreSQL reads and writes.

encodings.py   the client encodings
numbers.py     the text formats and ranges of numbers, including NaN and the infinities
dates.py       the text formats of dates and times, and time zone names
points_in_time.py  the text that names a time in the past
zones.py       the abbreviations of time zones
zone_versions.py  the versions of the host's time zone data
"""
