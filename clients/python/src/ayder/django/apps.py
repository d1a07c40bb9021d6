"""Names the application, whose label would otherwise be `django`."""

from django.apps import AppConfig


class AyderConfig(AppConfig):  # type: ignore[misc]
    name = "ayder.django"
    label = "ayder"
