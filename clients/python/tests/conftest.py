import pytest
from pytest_longhaul import Lab


@pytest.fixture(autouse=True)
def allow_idle_faults(monkeypatch):
    """Lets these tests cause idle faults. `test_verdicts.py` runs the default in other processes."""
    monkeypatch.setattr(Lab, "requires_traffic", False)
