"""Customers and their orders: what `django_client.py` makes migrations of."""

from django.contrib.postgres.fields import ArrayField
from django.db import models
from django.db.models import Q


class Customer(models.Model):
    """Somebody who orders."""

    email = models.EmailField(unique=True)
    name = models.CharField(max_length=80, db_index=True)
    settings = models.JSONField(default=dict)


class Order(models.Model):
    """What one customer has ordered at once."""

    class Status(models.TextChoices):
        """Where an order is."""

        OPEN = "open"
        PAID = "paid"

    customer = models.ForeignKey(Customer, models.CASCADE, related_name="orders")
    status = models.CharField(max_length=8, choices=Status, default=Status.OPEN)
    labels = ArrayField(models.CharField(max_length=20), default=list)
    placed = models.DateTimeField(auto_now_add=True)

    class Meta:
        """One open order a customer."""

        constraints = [
            models.UniqueConstraint(fields=["customer"], condition=Q(status="open"), name="one_open_order"),
        ]


class Line(models.Model):
    """So many pieces of one product."""

    order = models.ForeignKey(Order, models.CASCADE, related_name="lines")
    product = models.CharField(max_length=40)
    pieces = models.PositiveIntegerField()
    price = models.DecimalField(max_digits=10, decimal_places=2)

    class Meta:
        """A product once an order."""

        constraints = [
            models.UniqueConstraint(fields=["order", "product"], name="product_once"),
            models.CheckConstraint(condition=Q(pieces__gt=0), name="some_pieces"),
        ]
