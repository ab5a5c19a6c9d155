"""SQLAlchemy against a real node, and the examples of docs/guide/postgres.md with its retry loops."""

import subprocess
import sys

import pytest
import sqlalchemy
from sqlalchemy import ForeignKey, String, func, select
from sqlalchemy.orm import DeclarativeBase, Mapped, Session, mapped_column, relationship

from tests.docs.examples_support import PAGES, PYTHON_BLOCK

# It follows the page's examples. Each loop meets a conflict in its first attempt.
CONFLICTS = """
import django.conf, django.db

django.conf.settings.configure(DATABASES=DATABASES)
seen = []

def withdraw(execute):
    seen.append(execute("SELECT balance FROM accounts WHERE id = 1").fetchone()[0])
    if len(seen) % 2:
        with psycopg.connect(URL) as other:
            other.execute("UPDATE accounts SET balance = balance + 100 WHERE id = 1")
    execute(f"UPDATE accounts SET balance = {seen[-1] - 1} WHERE id = 1")

run_transaction(engine, lambda session: withdraw(session.connection().exec_driver_sql))
retry_atomic(lambda: withdraw(django.db.connection.cursor().execute))()
assert seen == [90, 190, 189, 289], seen
"""


class Base(DeclarativeBase):
    pass


class Author(Base):
    __tablename__ = "orm_authors"
    id: Mapped[int] = mapped_column(primary_key=True)
    name: Mapped[str] = mapped_column(String(40), unique=True)
    books: Mapped[list["Book"]] = relationship(cascade="all, delete-orphan")


class Book(Base):
    __tablename__ = "orm_books"
    id: Mapped[int] = mapped_column(primary_key=True)
    author_id: Mapped[int] = mapped_column(ForeignKey("orm_authors.id"), index=True)


@pytest.fixture(scope="module")
def engine(server):
    engine = sqlalchemy.create_engine(server.url("postgresql+psycopg"))
    Base.metadata.create_all(engine)
    yield engine
    Base.metadata.drop_all(engine)
    engine.dispose()


def test_orm_writes_and_reads_related_objects(engine):
    with Session(engine) as session:
        session.add_all([Author(name="Ada", books=[Book(), Book()]), Author(name="Grace")])
        session.commit()
        with pytest.raises(sqlalchemy.exc.IntegrityError), session.begin_nested():
            session.add(Author(name="Ada"))
        counts = select(Author.name, func.count(Book.id)).outerjoin(Book).group_by(Author.name).order_by(Author.name)
        assert session.execute(counts).all() == [("Ada", 2), ("Grace", 0)]


def test_tables_are_reflected(engine):
    books = sqlalchemy.Table("orm_books", sqlalchemy.MetaData(), autoload_with=engine)
    (reference,) = books.foreign_keys
    assert reference.target_fullname == "orm_authors.id" and books.primary_key.columns.keys() == ["id"]
    assert reference.column.table.c.name.type.length == 40
    assert [each.name for each in books.indexes] == ["ix_orm_books_author_id"]


@pytest.mark.long
def test_documented_examples_run_and_retry(server):
    examples = "\n".join(PYTHON_BLOCK.findall(PAGES["docs/guide/postgres.md"]))
    script = examples.replace("4680", str(server.port)) + CONFLICTS
    done = subprocess.run([sys.executable, "-c", script], capture_output=True, text=True, timeout=300)
    assert done.returncode == 0, done.stderr
