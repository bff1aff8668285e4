"""The shop with Django. The contract is in tests/data/spans/frameworks/README.md."""

import time

from django.core.wsgi import get_wsgi_application
from django.db import connection
from django.http import HttpRequest, HttpResponse
from django.urls import path


def respond(sleep_seconds: float, status: int) -> HttpResponse:
    time.sleep(sleep_seconds)
    return HttpResponse(status=status)


def crash(request: HttpRequest) -> HttpResponse:
    time.sleep(0.04)
    raise RuntimeError("out of order")


def stock(request: HttpRequest) -> HttpResponse:
    with connection.cursor() as cursor:
        cursor.execute("SELECT SLEEP(0.05) FROM stock WHERE slug = %s", ["apple"])
    return HttpResponse()


urlpatterns = [
    path("items/<slug>", lambda request, slug: respond(0.02, 200)),
    path("slow", lambda request: respond(0.4, 200)),
    path("orders", lambda request: respond(0.06, 500)),
    path("crash", crash),
    path("stock", stock),
]
application = get_wsgi_application()
