import pytest
import redis


def test_write_times_out(lab):
    db = redis.Redis(port=lab.port("app", "db", 6379), socket_timeout=1, retry=None)
    with lab.partition("app", "db"), pytest.raises(redis.TimeoutError):
        db.set("key", 1)


def test_crash_loses_unsaved_data(lab):
    db = redis.Redis(port=lab.port("app", "db", 6379))
    db.set("key", 1)
    lab.kill("redis")
    lab.restart("redis")
    assert db.get("key") is None
