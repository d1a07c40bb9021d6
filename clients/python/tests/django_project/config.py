"""The settings of the project that test_django.py uses."""

import os

import django

INSTALLED_APPS = ["ayder.django", "shop"] + ["django_tasks"] * (django.VERSION < (6, 0))
TIME_ZONE = None
TASKS = {
    "default": {
        "BACKEND": "ayder.django.backend.AyderBackend",
        "QUEUES": ["default", "mail"],
        "OPTIONS": {"nodes": os.environ["AYDER_URL"]},
    }
}
