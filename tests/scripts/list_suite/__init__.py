"""The parts of `lists.py`."""
