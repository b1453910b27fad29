"""The parts of `probes.py`. `answers.md` says what each version answers, and how to add a probe."""
