"""A configuration of Gunicorn that patches before it preloads the application."""

from gevent import monkey

monkey.patch_all()
