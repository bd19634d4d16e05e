"""django-pghistory and django-pgtrigger: history and rules, both in PL/pgSQL triggers."""

import django_project
import pghistory
import pgtrigger
from django.apps import apps
from django.core.management import call_command
from django.db import DatabaseError, transaction
from support import equal

MODELS = """
import pghistory, pgtrigger
from django.db import models

@pghistory.track(pghistory.InsertEvent(), pghistory.UpdateEvent(), pghistory.DeleteEvent())
class Book(models.Model):
    price = models.IntegerField()
    class Meta:
        triggers = [pgtrigger.Protect(name="keep", operation=pgtrigger.Delete)]

@pghistory.track(level=pghistory.Statement)
class Shelf(models.Model):
    size = models.IntegerField()
"""

APPS = ["django.contrib.contenttypes", "django.contrib.auth", "pghistory", "pgtrigger", "library"]
django_project.create({"library": MODELS}, INSTALLED_APPS=APPS)
call_command("migrate")
Book, Shelf = apps.get_model("library.Book"), apps.get_model("library.Shelf")

book = Book.objects.create(price=10)
with pghistory.context(reason="sale"):
    Book.objects.update(price=8)
    Book.objects.update(price=8)
events = apps.get_model("pghistory.Events").objects.tracks(book).order_by("pgh_id")
equal([(e.pgh_diff, e.pgh_context) for e in events], [(None, None), ({"price": [10, 8]}, {"reason": "sale"})])

try:
    with transaction.atomic():
        Book.objects.all().delete()
except DatabaseError as error:
    assert "Cannot delete rows" in str(error), error
equal(Book.objects.count(), 1)
with pgtrigger.ignore("library.Book:keep"):
    Book.objects.all().delete()
labels = apps.get_model("library.BookEvent").objects.order_by("pgh_id").values_list("pgh_label", flat=True)
equal(list(labels), ["insert", "update", "delete"])

Shelf.objects.bulk_create(Shelf(size=size) for size in range(3))
Shelf.objects.update(size=2)
equal(apps.get_model("library.ShelfEvent").objects.count(), 5)

equal({trigger.get_installation_status(model) for model, trigger in pgtrigger.registered()}, {("INSTALLED", True)})
call_command("migrate", "library", "zero")
