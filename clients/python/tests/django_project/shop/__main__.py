"""A program. No record may make the worker import it."""
