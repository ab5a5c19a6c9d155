"""The ORM, upserts and types, as an application uses them."""

import enum
import uuid
from datetime import UTC, date, datetime, time, timedelta
from decimal import Decimal

import pytest
import sqlalchemy as sa
from sqlalchemy.dialects import sqlite
from sqlalchemy.orm import DeclarativeBase, Mapped, Session, joinedload, mapped_column, relationship

from argosy import dbapi
from argosy.sqlalchemy import JSONB, ArgosyDialect, insert


class Base(DeclarativeBase):
    pass


class Author(Base):
    __tablename__ = "user"
    id: Mapped[int] = mapped_column(sa.BigInteger, primary_key=True)
    name: Mapped[str] = mapped_column(sa.String(20), unique=True)
    visits: Mapped[int] = mapped_column(server_default="0")
    joined: Mapped[datetime] = mapped_column(server_default=sa.func.now())
    books: Mapped[list["Book"]] = relationship(cascade="all, delete-orphan", passive_deletes=True, order_by="Book.id")


class Book(Base):
    __tablename__ = "books"
    id: Mapped[int] = mapped_column(primary_key=True)
    author: Mapped[int] = mapped_column(sa.ForeignKey("user.id", ondelete="CASCADE"), index=True)
    title: Mapped[str]


@pytest.fixture
def session(engine):
    Base.metadata.create_all(engine)
    with Session(engine) as session:
        session.add(Author(name="a", books=[Book(title="first"), Book(title="second")]))
        session.commit()
        yield session


def test_relationships_and_generated_keys(session):
    session.add(Author(id=10, name="given"))
    session.flush()
    later = [Author(name=f"n{each}") for each in range(3)]
    session.add_all(later)
    session.commit()
    assert [(each.id, each.name, each.visits) for each in later] == [(11, "n0", 0), (12, "n1", 0), (13, "n2", 0)]

    query = sa.select(Author).options(joinedload(Author.books)).order_by(Author.id).limit(1).with_for_update(of=Author)
    author = session.scalars(query).unique().one()
    assert [(each.id, each.title) for each in author.books] == [(1, "first"), (2, "second")]
    assert session.scalars(sa.select(Author.id).where(Author.books.any(Book.title.icontains("SEC")))).all() == [1]
    session.expire(author)
    session.delete(author)
    session.commit()
    assert session.query(Book).count() == 0


def test_a_key_can_be_given_as_text(session):
    assert session.get(Book, "2").title == "second"


def test_grouped_and_distinct_expressions_can_contain_values(session):
    for length, expected in ((1, "s"), (2, "se")):  # The second statements come from SQLAlchemy's cache.
        selected, repeated = (sa.func.substr(Book.title, 1, length) for _ in range(2))
        query = sa.select(selected).where(Book.id > 1)
        assert session.scalars(query.group_by(repeated).having(sa.func.count() > -sa.literal(-0.5))).all() == [expected]
        assert session.scalars(query.distinct().order_by(repeated)).all() == [expected]


def test_a_savepoint_undoes_only_its_block(session):
    session.add(Author(name="kept"))
    with pytest.raises(sa.exc.IntegrityError), session.begin_nested():
        session.add(Author(name="undone"))
        session.flush()
        session.add(Author(name="a"))
    session.commit()
    assert session.scalars(sa.select(Author.name).order_by(Author.id)).all() == ["a", "kept"]


def test_a_conflict_is_reported_as_40001_and_can_be_retried(session, engine):
    session.get(Author, 1).visits += 1
    with Session(engine) as other, other.begin():
        other.get(Author, 1).visits += 10
    with pytest.raises(sa.exc.OperationalError) as raised:
        session.commit()
    assert isinstance(raised.value.orig, dbapi.Aborted)
    assert not raised.value.connection_invalidated
    session.rollback()
    session.get(Author, 1).visits += 1
    session.commit()
    assert session.get(Author, 1).visits == 11


@pytest.mark.parametrize("make_insert", [insert, sqlite.insert])
def test_an_upsert_updates_or_skips_the_conflicting_row(session, make_insert):
    statement = make_insert(Author).values(name="a", visits=5)
    update = statement.on_conflict_do_update(index_elements=["name"], set_={"visits": statement.excluded.visits + 1})
    assert session.connection().execute(update).inserted_primary_key == (1,)
    assert session.connection().execute(statement.on_conflict_do_nothing()).rowcount == 0
    assert session.get(Author, 1).visits == 6


def test_an_upsert_finds_a_partial_index(engine):
    table = sa.Table("t", sa.MetaData(), sa.Column("a", sa.Integer), sa.Column("state", sa.Text))
    sa.Index("open_a", table.c.a, unique=True, postgresql_where=table.c.state == "open")
    sa.Index("done_a", table.c.a, unique=True, argosy_where=table.c.state == "done")
    with engine.begin() as connection:
        table.create(connection)
        for state in ("open", "done"):  # The second statement comes from SQLAlchemy's cache.
            statement = insert(table).on_conflict_do_nothing(index_elements=["a"], index_where=table.c.state == state)
            connection.execute(statement, [{"a": 1, "state": each} for each in (state, state, "new")])
        assert sorted(connection.scalars(sa.select(table.c.state))) == ["done", "new", "new", "open"]


Colour = enum.Enum("Colour", "red green")
VALUES = [
    (sa.Numeric(6, 2), Decimal("12.50")),
    (sa.Float(), 0.1),
    (sa.Boolean(), True),
    (sa.Text(), "it's 100% \\ :x ?"),
    (sa.LargeBinary(), b"\x00\xff'"),
    (sa.Date(), date(2024, 2, 29)),
    (sa.Time(), time(1, 2, 3, 4)),
    (sa.DateTime(), datetime(2024, 2, 29, 1, 2, 3, 4)),
    (sa.DateTime(timezone=True), datetime(2024, 2, 29, tzinfo=UTC)),
    (sa.Interval(), timedelta(days=-400, microseconds=1)),
    (sa.Uuid(), uuid.UUID(int=7)),
    (sa.Uuid(as_uuid=False), str(uuid.UUID(int=7))),
    (sa.Enum(Colour), Colour.green),
]


@pytest.mark.parametrize("as_literals", [False, True])
def test_values_keep_their_types(engine, as_literals):
    table = sa.Table("t", sa.MetaData(), *(sa.Column(f"c{at}", kind) for at, (kind, _) in enumerate(VALUES)))
    values = [sa.literal(value, kind, literal_execute=as_literals) for kind, value in VALUES]
    with engine.begin() as connection:
        table.create(connection)
        connection.execute(table.insert().values(values))
        row = connection.execute(table.select().where(*(a == b for a, b in zip(table.c, values, strict=True)))).one()
    for found, (_, value) in zip(row, VALUES, strict=True):
        assert found == value and isinstance(found, type(value))


@pytest.mark.parametrize("kind", [sa.JSON, JSONB])
def test_a_json_column_returns_its_document_and_its_parts(engine, kind):
    table = sa.Table("t", sa.MetaData(), doc := sa.Column("doc", kind))
    value = {"n": 1, 'a,"b': [True, {"c": "x"}]}
    parts = doc, doc["n"].as_integer() + 1, doc['a,"b'][0], doc['a,"b', 1, "c"].as_string(), doc["missing"]
    with engine.begin() as connection:
        table.create(connection)
        connection.execute(table.insert(), {"doc": value})
        assert connection.execute(sa.select(*parts)).one() == (value, 2, True, "x", None)


def test_a_keyword_is_quoted():
    quote = ArgosyDialect().identifier_preparer.quote
    assert [quote(each) for each in ("qualify", "if", "a$b$", "plain")] == ['"qualify"', '"if"', '"a$b$"', "plain"]
