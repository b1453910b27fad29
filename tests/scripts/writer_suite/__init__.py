"""The parts of `writers.py`: the relay, the application and the judge."""
