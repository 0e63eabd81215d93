"""A WSGI application for gunicorn and uWSGI."""

from django.conf import settings
from django.core.wsgi import get_wsgi_application
from django.db import connection
from django.http import HttpRequest, HttpResponse
from django.urls import path
from work import PREFIX, client, outlast_ttl

settings.configure(
    DEBUG=True,
    SECRET_KEY="test",
    ROOT_URLCONF=__name__,
    DATABASES={"default": {"ENGINE": "django.db.backends.sqlite3", "NAME": ":memory:"}},
)


def query(_request: HttpRequest) -> HttpResponse:
    # Django rejects this on a thread that runs an event loop.
    with connection.cursor() as cursor:
        return HttpResponse(cursor.execute("select 'ready'").fetchone()[0])


def lead(_request: HttpRequest) -> HttpResponse:
    lock = client.acquire(f"{PREFIX}/leader", ttl=600, wait=600)
    return HttpResponse(f"lost: {lock.lost.wait()}")


urlpatterns = [
    path("ready", query),
    path("work", lambda _request: HttpResponse(outlast_ttl())),
    path("lead", lead),
]
application = get_wsgi_application()
