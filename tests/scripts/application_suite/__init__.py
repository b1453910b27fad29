"""The application test, which `tests/scripts/applications` installs and starts.

An application is a subclass of `application.Application`. `cases.CASES` says what happens to its collections.
"""
