"""The parts of benches/links.py."""
