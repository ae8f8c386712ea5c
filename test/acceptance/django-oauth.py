"""Django OAuth Toolkit and an API behind it, on loopback. Arguments: a folder, and the life of a token in seconds.

Prints its port. POST /consent returns a refresh token, and GET /counts returns the responses so far.
"""
# cspell:disable
import collections, datetime, random, secrets, socketserver, sys, time
from wsgiref import simple_server

import django
from django.conf import settings

settings.configure(
    SECRET_KEY=secrets.token_hex(),
    ALLOWED_HOSTS=["127.0.0.1"],
    ROOT_URLCONF=__name__,
    USE_TZ=True,
    INSTALLED_APPS=["django.contrib.auth", "django.contrib.contenttypes", "oauth2_provider"],
    DATABASES={"default": {"ENGINE": "django.db.backends.sqlite3", "NAME": f"{sys.argv[1]}/django.db", "OPTIONS": {"timeout": 30}}},
    OAUTH2_PROVIDER={"ACCESS_TOKEN_EXPIRE_SECONDS": int(sys.argv[2])},
)
django.setup()

from django.contrib.auth.models import User
from django.core.management import call_command
from django.core.wsgi import get_wsgi_application
from django.db import connection
from django.http import JsonResponse
from django.urls import path
from django.utils import timezone
from oauth2_provider.contrib.rest_framework import OAuth2Authentication
from oauth2_provider.models import AccessToken, Application, RefreshToken
from oauth2_provider.views import TokenView
from rest_framework.permissions import IsAuthenticated
from rest_framework.views import APIView

call_command("migrate", verbosity=0)
connection.cursor().execute("pragma journal_mode = wal")
client = Application.objects.create(
    client_id="sluice", client_secret="secret-of-the-test-client", client_type="confidential", authorization_grant_type="authorization-code"
)
responses = []


class Api(APIView):
    authentication_classes = [OAuth2Authentication]
    permission_classes = [IsAuthenticated]

    def dispatch(self, request):
        # The way to the server. A refresh during it ends the token of the call.
        time.sleep(random.uniform(0.02, 0.3))
        return super().dispatch(request)

    def post(self, request):
        return JsonResponse({})


def consent(request):
    owner = {"user": User.objects.create(username=secrets.token_hex()), "application": client}
    ended = AccessToken.objects.create(token=secrets.token_hex(), expires=timezone.now() - datetime.timedelta(1), scope="read write", **owner)
    return JsonResponse({"refresh_token": RefreshToken.objects.create(token=secrets.token_hex(), access_token=ended, **owner).token})


def counted(name, view):
    def respond(request):
        response = view(request)
        responses.append(f"{name} {response.status_code}")
        return response

    return respond


urlpatterns = [
    path("token", counted("token", TokenView.as_view())),
    path("api", counted("api", Api.as_view())),
    path("consent", consent),
    path("counts", lambda request: JsonResponse(collections.Counter(responses))),
]


class Server(socketserver.ThreadingMixIn, simple_server.WSGIServer):
    daemon_threads = True
    request_queue_size = 256


class Handler(simple_server.WSGIRequestHandler):
    def log_message(self, *_):
        pass


server = simple_server.make_server("127.0.0.1", 0, get_wsgi_application(), Server, Handler)
print(server.server_port, flush=True)
server.serve_forever()
