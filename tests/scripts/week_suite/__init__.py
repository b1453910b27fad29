"""The parts of `week.py`: servers, the application that fills and judges them, the operator, and the steps."""
