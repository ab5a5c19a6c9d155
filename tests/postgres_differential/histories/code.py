"""Functions and triggers.

Most effects commute, so the order of the rows does not matter. Code that *looks around* reads or writes tables that its
statement may have half changed. Whether the order matters then depends on the statement and on the data.
"""

from tests.postgres_differential.histories.model import Dice, Table

EVENTS = ("INSERT", "UPDATE", "DELETE")
CHOOSE_ROW = "IF TG_OP = 'DELETE' THEN r := OLD; ELSE r := NEW; END IF;"
COUNT_CALL = "INSERT INTO tally VALUES ({}, 1) ON CONFLICT (name) DO UPDATE SET n = tally.n + 1"


class Code:
    """The stored code of one history. `functions` holds the definitions of those that some statement calls."""

    def __init__(self, dice: Dice, tables: list[Table], looks_around: bool) -> None:
        self._dice = dice
        self._tables = tables
        self._looks_around = looks_around
        self.functions: dict[str, str] = {}

    def reading_call(self, argument: str) -> str:
        """Return a call without effects, which a plan may evaluate any number of times."""
        table = self._dice.choice(self._tables)
        if self._dice.chance(0.2):
            return self._call("twice", "IMMUTABLE", "SELECT $1 * 2 % 7", argument)
        query = f"SELECT ((count(*) + coalesce(sum(a), 0)::int + $1) % 7)::int FROM {table.name}"
        return self._call(f"stable_{table.name}", "STABLE", query, argument)

    def call(self, table: Table, argument: str) -> str:
        """Return a call for a clause that is evaluated once for each row."""
        dice = self._dice
        if dice.chance(0.4):
            return self.reading_call(argument)
        if self._looks_around and dice.chance(0.5):
            other = dice.pick(table, dice.choice(self._tables))
            row = f"{other.number('id')} = $1"
            if dice.chance(0.7):
                query = f"SELECT max(a)::int FROM {other.name} WHERE {row}"
                return self._call(f"read_{other.name}", "VOLATILE", query, argument)
            write = f"UPDATE {other.name} SET b = b + 1 WHERE {row}; "
            return self._call(f"touch_{other.name}", "VOLATILE", "SELECT $1", argument, write)
        if dice.chance(0.5):
            return self._call("counted", "VOLATILE", "SELECT $1", argument, COUNT_CALL.format("'calls'") + "; ")
        return self._call("logged", "VOLATILE", "SELECT $1", argument, "INSERT INTO log (entry) VALUES ($1); ")

    def _call(self, name: str, volatility: str, query: str, argument: str, write: str = "") -> str:
        body = self._dice.pick(f"sql AS $$ {write}{query} $$", f"plpgsql AS $$ BEGIN {write}RETURN ({query}); END $$")
        self.functions.setdefault(name, f"CREATE FUNCTION {name}(int) RETURNS int {volatility} LANGUAGE {body}")
        return f"{name}({argument})"

    def create_trigger(self, table: Table) -> str:
        dice = self._dice
        name = dice.new_name("tr", table.triggers)
        timing = dice.pick("BEFORE", "AFTER")
        events = dice.sample(EVENTS, dice.randint(1, len(EVENTS)))
        if dice.chance(0.75):
            level = "ROW" + dice.maybe(0.25, f" WHEN ({self._condition(events)})")
            effects = " ".join(self._row_effect(table, timing) for _ in range(dice.randint(1, 2)))
            body = f"DECLARE r record; BEGIN {CHOOSE_ROW} {effects} RETURN r;"
        else:
            level = "STATEMENT"
            events += ["TRUNCATE"] * dice.chance(0.3)
            body = f"BEGIN {dice.choice(self._reports('pg_trigger_depth()'))} RETURN NULL;"
        self.functions[name] = f"CREATE FUNCTION {name}() RETURNS trigger LANGUAGE plpgsql AS $$ {body} END $$"
        columns = dice.maybe(0.2, f" OF {dice.pick('a', 'p, b', 'g' if table.has_generated_column else 'id')}")
        fired_by = " OR ".join(events).replace("UPDATE", f"UPDATE{columns}")
        return f"CREATE TRIGGER {name} {timing} {fired_by} ON {table.name} FOR EACH {level} EXECUTE FUNCTION {name}()"

    def _condition(self, events: list[str]) -> str:
        options = ["pg_trigger_depth() = 0"]
        if "DELETE" not in events:
            options += ["NEW.a > 2", "NEW.a > one()"]
        if "INSERT" not in events:
            options.append("OLD.b < 4")
        if events == ["UPDATE"]:
            options.append("OLD.p IS DISTINCT FROM NEW.p")
        return self._dice.choice(options)

    def _reports(self, details: str) -> list[str]:
        """Return statements that record that a trigger has fired."""
        entry = f"concat_ws(' ', TG_NAME, TG_OP, {details})"
        options = [f"INSERT INTO log (entry) VALUES ({entry});", f"RAISE NOTICE '%', {entry};"] * 2
        options.append(COUNT_CALL.format("TG_NAME") + ";")
        if self._looks_around:
            table = self._dice.choice(self._tables).name
            options.append(f"INSERT INTO log (entry) SELECT concat_ws(' ', TG_NAME, count(*), count(p)) FROM {table};")
        return options

    def _row_effect(self, table: Table, timing: str) -> str:
        dice = self._dice
        options = self._reports("OLD.id, OLD.p, NEW.id, NEW.p, r.a, r.v" if timing == "BEFORE" else "OLD, NEW")
        options.append("IF r.a = 7 THEN RAISE 'refused'; END IF;")
        options.append(
            "BEGIN INSERT INTO log (entry) VALUES (r.id); PERFORM 1 / (r.a::int % 2); "
            "EXCEPTION WHEN division_by_zero THEN NULL; END;"
        )
        if timing == "BEFORE":
            options += ["r.b := coalesce(r.b, 0) + 1;", f"r.v := {table.value('v', table.number('id', 'r'))};"]
            # A trigger that skips a row of a cascade leaves an orphan, in PostgreSQL too.
            options.append("IF r.a = 2 AND pg_trigger_depth() = 1 THEN RETURN NULL; END IF;")
        if self._looks_around:
            options += [f"IF pg_trigger_depth() < 3 THEN {self._nested_write(table)}; END IF;" for _ in range(2)]
        return dice.choice(options)

    def _nested_write(self, table: Table) -> str:
        other = self._dice.choice(self._tables)
        new_key = other.value("id", f"{table.number('id', 'r')} + 20")
        return self._dice.pick(
            f"UPDATE {other.name} SET b = b + 1 WHERE id = r.p",
            f"UPDATE {other.name} SET p = NULL WHERE p = r.id",
            f"DELETE FROM {other.name} WHERE q = r.id",
            f"INSERT INTO {other.name} (id, p) VALUES ({new_key}, r.p) ON CONFLICT (id) DO NOTHING",
        )
