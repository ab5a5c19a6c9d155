"""The settings that are in effect on a PostgreSQL connection."""

from collections.abc import Mapping
from datetime import tzinfo
from functools import cached_property

from argosy.sql.base.settings import TIMEOUT_LIMITS, Settings, seconds_of
from argosy.sql.base.text_formats.dates import OrderedZone
from argosy.sql.postgres.settings.definitions import REPORTED, Tracking, display_name, tracking_of, zone_of
from argosy.sql.postgres.settings.formats import TextStyle


class PostgresSettings(Settings):
    """One generation of a connection's settings. `session` has a value for each of them."""

    def __init__(self, session: Mapping[str, str], local: Mapping[str, str], user: str, temporary_schema: str) -> None:
        super().__init__(session, local)
        self.path_inputs = self.value("search_path"), user, temporary_schema

    def value(self, name: str) -> str:
        """Return the value of a setting, or the default of a pragma. A timeout never exceeds an admin's limit."""
        if name == "transaction_deferrable" and name not in self.local:
            return self.session["default_transaction_deferrable"]
        value = super().value(name)
        if name in TIMEOUT_LIMITS and (limit := super().value(TIMEOUT_LIMITS[name])) != "0":
            return value if 0 < seconds_of(value) < seconds_of(limit) else limit
        return value

    @cached_property
    def zone(self) -> tzinfo:
        """The zone that TimeZone names, with the order of DateStyle."""
        zone = zone_of(self.value("timezone"))
        order = self.value("datestyle").upper()[-3:]
        return OrderedZone(zone, order) if order in ("DMY", "YMD") else zone

    @property
    def own_zone(self) -> tzinfo:
        """The `zone`, which also decides SQLite's local time."""
        return self.zone

    @cached_property
    def text_style(self) -> TextStyle:
        """The settings on which the text of a value depends."""
        return TextStyle(
            zone=self.zone,
            interval_style=self.value("intervalstyle"),
            extra_float_digits=int(self.value("extra_float_digits")),
            bytea_output=self.value("bytea_output"),
            client_encoding=self.value("client_encoding"),
        )

    @cached_property
    def tracking(self) -> Tracking:
        """The settings of the statistics and of the log of slow statements."""
        return tracking_of(self.value)

    @cached_property
    def reported(self) -> dict[str, str]:
        """The settings whose changes the client is told of."""
        return {display_name(name): self.value(name) for name in REPORTED}

    @cached_property
    def statement_timeout(self) -> float:
        """The seconds that a statement may take, or 0 for no limit."""
        return seconds_of(self.value("statement_timeout"))

    def idle_timeout(self, in_block: bool) -> float:
        """Return the seconds for which the client may be silent, or 0 for no limit."""
        return seconds_of(self.value("idle_in_transaction_session_timeout" if in_block else "idle_session_timeout"))

    @cached_property
    def has_idle_timeout(self) -> bool:
        """Whether either `idle_timeout` is set."""
        return bool(self.idle_timeout(in_block=True) or self.idle_timeout(in_block=False))
