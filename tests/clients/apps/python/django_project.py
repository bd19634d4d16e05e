"""A Django project in the working directory, where `makemigrations` can write."""

import importlib
import sys
from pathlib import Path

import django
from django.conf import settings
from django.core.management import call_command
from support import DATABASE


def create(models, engine="django.db.backends.postgresql", **options):
    """Writes an app and its migrations for each name and source text in `models`."""
    for app, source in models.items():
        Path(app).mkdir()
        Path(app, "__init__.py").touch()
        Path(app, "models.py").write_text(source)
    sys.path.insert(0, str(Path.cwd()))
    settings.configure(
        DATABASES={"default": {"ENGINE": engine, "NAME": DATABASE}}, DEFAULT_AUTO_FIELD="django.db.models.BigAutoField", **options
    )
    django.setup()
    call_command("makemigrations", *models)
    importlib.invalidate_caches()
