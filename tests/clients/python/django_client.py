"""Django: migrations there and back, and what the ORM does with their tables.

Those of its own applications come with it; those of `shop` are written by `makemigrations`.
"""

import os
import sys
import tempfile
import time
from decimal import Decimal
from io import StringIO
from pathlib import Path

import django
from django.conf import settings
from django.core.management import call_command
from django.db import IntegrityError, connection, models, transaction

APPS = ["contenttypes", "auth", "admin", "sessions", "sites", "flatpages", "redirects"]
# Where Django writes the migrations of `shop`.
written = tempfile.TemporaryDirectory()
Path(written.name, "shop_migrations").mkdir()
Path(written.name, "shop_migrations", "__init__.py").touch()
sys.path.append(written.name)

settings.configure(
    DATABASES={
        "default": {
            "ENGINE": "django.db.backends.postgresql",
            "NAME": os.environ.get("PGDATABASE", "postgres"),
            "USER": os.environ.get("PGUSER", "postgres"),
            "PASSWORD": os.environ.get("PGPASSWORD", ""),
            "HOST": os.environ.get("PGHOST", "127.0.0.1"),
            "PORT": os.environ.get("PGPORT", "5432"),
        }
    },
    INSTALLED_APPS=["shop", *(f"django.contrib.{app}" for app in APPS)],
    MIGRATION_MODULES={"shop": "shop_migrations"},
    DEFAULT_AUTO_FIELD="django.db.models.BigAutoField",
    SITE_ID=1,
    USE_TZ=True,
)
django.setup()

from django.contrib.auth.models import Group, User  # noqa: E402
from django.db.models import Count, F, Q, Sum, Window  # noqa: E402
from django.db.models.functions import Lower, Rank  # noqa: E402

from shop.models import Customer, Line, Order  # noqa: E402


def migrate(*arguments: str) -> float:
    """Runs `manage.py migrate`; seconds."""
    began = time.perf_counter()
    call_command("migrate", *arguments, verbosity=0, interactive=False)
    return time.perf_counter() - began


def rejected(change) -> str:
    """The constraint that a change runs into; the transaction around it goes on."""
    try:
        with transaction.atomic():
            change()
    except IntegrityError as error:
        return error.__cause__.diag.constraint_name
    raise AssertionError("nothing was rejected")


def use_users() -> None:
    """Rows of Django's own tables, read back in the ways that applications do."""
    editors = Group.objects.create(name="editors")
    for name in ("ann", "bob", "Cid"):
        User.objects.create(username=name, email=f"{name}@example.org").groups.add(editors)
    User.objects.filter(username="bob").update(is_active=False)
    names = User.objects.filter(Q(is_active=True) | Q(email__icontains="BOB")).order_by(Lower("username"))
    assert [user.username for user in names] == ["ann", "bob", "Cid"], list(names)
    assert Group.objects.annotate(size=Count("user")).get().size == 3
    assert User.objects.select_related().prefetch_related("groups").get(username="ann").groups.count() == 1
    assert rejected(lambda: User.objects.create(username="ann")) == "auth_user_username_key"
    with transaction.atomic():
        User.objects.select_for_update().get(username="Cid").delete()
    assert User.objects.count() == 2


def use_shop() -> None:
    """Relations, JSON, arrays, upserts, windows and constraints."""
    ann, bob = Customer.objects.bulk_create(
        [
            Customer(email="ann@example.org", name="Ann", settings={"news": True, "langs": ["en", "pl"]}),
            Customer(email="bob@example.org", name="Bob"),
        ]
    )
    with transaction.atomic():
        order = Order.objects.create(customer=ann, labels=["gift", "fragile"])
        order.lines.create(product="cup", pieces=6, price=Decimal("2.50"))
        order.lines.create(product="pot", pieces=1, price=Decimal("19.99"))
    assert rejected(lambda: Order.objects.create(customer=ann)) == "one_open_order"
    assert rejected(lambda: order.lines.create(product="lid", pieces=0, price=1)) == "some_pieces"

    assert Customer.objects.get(settings__langs__contains=["pl"], settings__news=True) == ann
    assert Customer.objects.get(orders__labels__overlap=["gift", "heavy"]) == ann
    assert list(Order.objects.filter(labels__len=2).values_list("labels__0", flat=True)) == ["gift"]
    total = Line.objects.aggregate(total=Sum(F("pieces") * F("price")))["total"]
    assert total == Decimal("34.99"), total
    ranked = Line.objects.annotate(rank=Window(Rank(), order_by=F("price").desc())).order_by("rank")
    assert [(line.product, line.rank) for line in ranked] == [("pot", 1), ("cup", 2)]

    Line.objects.bulk_create(
        [Line(order=order, product="cup", pieces=8, price=Decimal("2.40"))],
        update_conflicts=True,
        unique_fields=["order", "product"],
        update_fields=["pieces", "price"],
    )
    assert order.lines.get(product="cup").pieces == 8
    assert Customer.objects.update_or_create(email=bob.email, defaults={"name": "Rob"}) == (bob, False)
    ann.delete()
    assert not Order.objects.exists() and not Line.objects.exists()


def change_shop() -> None:
    """A model gets a column: Django writes that migration too, and can take it back."""
    models.TextField(default="none").contribute_to_class(Order, "remark")
    call_command("makemigrations", "shop", name="remark", verbosity=0)
    migrate("shop")
    call_command("migrate", check_unapplied=True, verbosity=0)
    described = StringIO()
    call_command("inspectdb", "shop_order", stdout=described)
    for line in ("customer = models.OneToOneField('ShopCustomer'", "remark = models.TextField()"):
        assert line in described.getvalue(), described.getvalue()
    migrate("shop", "0001")
    with connection.cursor() as cursor:
        columns = connection.introspection.get_table_description(cursor, "shop_order")
    assert "remark" not in [column.name for column in columns], columns


call_command("makemigrations", "shop", verbosity=0)
there = migrate()
use_users()
use_shop()
change_shop()
tables = len(connection.introspection.table_names())
back = sum(migrate(app, "zero") for app in ["shop", *reversed(APPS)])
with connection.cursor() as cursor:
    cursor.execute("DROP TABLE django_migrations")
assert not connection.introspection.table_names(), connection.introspection.table_names()
print(f"Django {django.get_version()}: {tables} tables made in {there:.2f} s and dropped in {back:.2f} s")
