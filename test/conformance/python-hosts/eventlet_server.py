"""Serves the Django site with eventlet, on the port that the argument names."""

import importlib
import sys

import eventlet

eventlet.monkey_patch()
application = importlib.import_module("django_site").application
importlib.import_module("eventlet.wsgi").server(eventlet.listen(("127.0.0.1", int(sys.argv[1]))), application)
