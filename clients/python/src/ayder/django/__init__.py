"""The application for `INSTALLED_APPS`: a backend for Django's tasks, and `ayder_worker`.

Only Django imports this package. The rest of the client works without Django.
"""
