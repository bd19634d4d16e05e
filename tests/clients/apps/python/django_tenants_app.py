"""django-tenants: a schema for each tenant, made by migrations or cloned by a large PL/pgSQL function."""

import django_project
from django.apps import apps
from django.core.management import call_command
from support import equal

TENANTS = """
from django_tenants.models import DomainMixin, TenantMixin

class Tenant(TenantMixin):
    auto_drop_schema = True

class Domain(DomainMixin):
    pass
"""
SHARED = ["django_tenants", "tenants", "django.contrib.contenttypes"]

django_project.create(
    {"tenants": TENANTS},
    engine="django_tenants.postgresql_backend",
    DATABASE_ROUTERS=["django_tenants.routers.TenantSyncRouter"],
    SHARED_APPS=SHARED,
    TENANT_APPS=["django.contrib.contenttypes", "django.contrib.auth"],
    INSTALLED_APPS=[*SHARED, "django.contrib.auth"],
    TENANT_MODEL="tenants.Tenant",
    TENANT_DOMAIN_MODEL="tenants.Domain",
)
call_command("migrate_schemas", "--shared")
Tenant, Group = apps.get_model("tenants.Tenant"), apps.get_model("auth.Group")

# These modules need the settings.
from django_tenants.clone import CloneSchema  # noqa: E402
from django_tenants.utils import schema_context, schema_exists  # noqa: E402


def add_group(schema, name):
    with schema_context(schema):
        Group.objects.create(name=name)
        return list(Group.objects.order_by("id").values_list("name", flat=True))


north, south = (Tenant.objects.create(schema_name=name) for name in ("north", "south"))
equal(add_group("north", "sales"), ["sales"])
equal(add_group("south", "support"), ["support"])
south.delete()
assert not schema_exists("south")

CloneSchema().clone_schema("north", "west")
equal(add_group("west", "legal"), ["sales", "legal"])
equal(add_group("north", "audit"), ["sales", "audit"])
