"""A module of no application. No record may make the worker import it."""
