"""SQLAlchemy with Alembic: migrations from the models, there and back, and what the ORM does with their tables."""

import os
import shutil
import tempfile
from collections.abc import Callable
from datetime import datetime
from decimal import Decimal
from pathlib import Path

import alembic
import sqlalchemy as sa
from alembic import command
from alembic.config import Config
from sqlalchemy.dialects.postgresql import ARRAY, JSONB, insert
from sqlalchemy.exc import IntegrityError
from sqlalchemy.orm import DeclarativeBase, Mapped, Session, mapped_column, relationship, selectinload

# What Alembic runs for each command: the engine and the models come with its configuration.
ENVIRONMENT = """\
from alembic import context

with context.config.attributes["engine"].connect() as connection:
    context.configure(connection=connection, target_metadata=context.config.attributes["metadata"])
    with context.begin_transaction():
        context.run_migrations()
"""


class Base(DeclarativeBase):
    """Constraints have names, so that migrations can drop them."""

    metadata = sa.MetaData(
        naming_convention={
            "ix": "ix_%(column_0_label)s",
            "uq": "uq_%(table_name)s_%(column_0_name)s",
            "ck": "ck_%(table_name)s_%(constraint_name)s",
            "fk": "fk_%(table_name)s_%(column_0_name)s",
            "pk": "pk_%(table_name)s",
        }
    )


class Customer(Base):
    """Somebody who orders."""

    __tablename__ = "customer"

    id: Mapped[int] = mapped_column(sa.Identity(), primary_key=True)
    email: Mapped[str] = mapped_column(sa.String(120), unique=True)
    name: Mapped[str] = mapped_column(sa.String(80), index=True)
    settings: Mapped[dict[str, object]] = mapped_column(JSONB, default=dict)
    orders: Mapped[list["Order"]] = relationship(back_populates="customer", cascade="all, delete-orphan")


class Order(Base):
    """What one customer has ordered at once."""

    __tablename__ = "order"
    __table_args__ = (sa.CheckConstraint("total >= 0", name="total"),)

    id: Mapped[int] = mapped_column(sa.Identity(), primary_key=True)
    customer_id: Mapped[int] = mapped_column(sa.ForeignKey("customer.id", ondelete="CASCADE"), index=True)
    status: Mapped[str] = mapped_column(sa.Enum("open", "paid", name="order_status"), default="open")
    labels: Mapped[list[str]] = mapped_column(ARRAY(sa.Text), default=list)
    total: Mapped[Decimal] = mapped_column(sa.Numeric(10, 2))
    placed: Mapped[datetime] = mapped_column(sa.DateTime(timezone=True), server_default=sa.func.now())
    customer: Mapped[Customer] = relationship(back_populates="orders")


def rejected(session: Session, change: Callable[[], object]) -> str:
    """The constraint that a change runs into; the transaction around it goes on."""
    try:
        with session.begin_nested():
            change()
            session.flush()
    except IntegrityError as error:
        return error.orig.diag.constraint_name
    raise AssertionError("nothing was rejected")


def use_models(engine: sa.Engine) -> None:
    """Relations, JSON, arrays, upserts, windows, recursion and constraints."""
    with Session(engine) as session, session.begin():
        ann = Customer(email="ann@example.org", name="Ann", settings={"news": True, "langs": ["en", "pl"]})
        ann.orders = [Order(labels=["gift", "fragile"], total=Decimal("34.99")), Order(total=Decimal("5"))]
        session.add_all([ann, Customer(email="bob@example.org", name="Bob")])
        session.flush()
        assert rejected(session, lambda: session.add(Customer(email=ann.email, name="Anna"))) == "uq_customer_email"
        assert rejected(session, lambda: session.add(Order(customer=ann, total=-1))) == "ck_order_total"

    with Session(engine) as session:
        find = sa.select(Customer).options(selectinload(Customer.orders))
        ann = session.scalars(find.where(Customer.settings.contains({"langs": ["pl"]}))).one()
        assert [order.total for order in ann.orders] == [Decimal("34.99"), Decimal("5.00")]
        assert ann.settings["news"] is True and ann.orders[0].placed.tzinfo
        gifts = sa.select(Order.id).where(Order.labels.overlap(["gift", "heavy"]), Order.status == "open")
        assert session.scalars(gifts).all() == [ann.orders[0].id]
        running = sa.func.sum(Order.total).over(partition_by=Order.customer_id, order_by=Order.id)
        assert session.scalars(sa.select(running)).all() == [Decimal("34.99"), Decimal("39.99")]

        upsert = insert(Customer).values(email="bob@example.org", name="Rob", settings={})
        changed = {"name": upsert.excluded.name}
        upsert = upsert.on_conflict_do_update(index_elements=["email"], set_=changed).returning(Customer.name)
        assert session.scalar(upsert) == "Rob"
        session.rollback()
        assert session.scalar(sa.select(Customer.name).where(Customer.email.startswith("bob"))) == "Bob"
        session.delete(session.get_one(Customer, ann.id))
        session.commit()
        assert session.scalar(sa.select(sa.func.count()).select_from(Order)) == 0


def migrations(engine: sa.Engine, directory: Path) -> Config:
    """A new set of migrations in a directory."""
    template = Path(alembic.__file__).with_name("templates") / "generic" / "script.py.mako"
    shutil.copy(template, directory)
    (directory / "env.py").write_text(ENVIRONMENT)
    (directory / "versions").mkdir()
    config = Config(attributes={"engine": engine, "metadata": Base.metadata})
    config.set_main_option("script_location", str(directory))
    return config


def main() -> None:
    """From nothing there, through two versions of the tables, and back."""
    url = sa.URL.create("postgresql+psycopg", database=os.environ.get("PGDATABASE", "postgres"))
    engine = sa.create_engine(url)
    with tempfile.TemporaryDirectory() as directory:
        config = migrations(engine, Path(directory))
        command.revision(config, "tables", autogenerate=True)
        command.upgrade(config, "head")
        use_models(engine)

        remark = sa.Column("remark", sa.Text, server_default="none", nullable=False)
        Base.metadata.tables["order"].append_column(remark)
        command.revision(config, "remark", autogenerate=True)
        command.upgrade(config, "head")
        command.check(config)
        columns = {column["name"]: column for column in sa.inspect(engine).get_columns("order")}
        assert columns["remark"]["default"] == "'none'::text", columns["remark"]
        assert columns["status"]["type"].enums == ["open", "paid"]

        command.downgrade(config, "-1")
        assert "remark" not in {column["name"] for column in sa.inspect(engine).get_columns("order")}
        command.downgrade(config, "base")
    with engine.begin() as connection:
        connection.execute(sa.text("DROP TYPE order_status"))
        connection.execute(sa.text("DROP TABLE alembic_version"))
    assert not sa.inspect(engine).get_table_names()
    print(f"SQLAlchemy {sa.__version__}, Alembic {alembic.__version__}: two migrations there and back")


if __name__ == "__main__":
    main()
