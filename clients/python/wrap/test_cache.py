import time

import pytest
import redis


@pytest.fixture
def cache():
    with redis.Redis(socket_timeout=1, retry=None) as client:
        client.ping()
        yield client


def test_slow(lab, cache):
    with lab.set(rtt="300ms"):
        start = time.monotonic()
        cache.get("key")
        assert time.monotonic() - start >= 0.3


def test_hang(lab, cache):
    with lab.partition(only=6379, hang=True), pytest.raises(redis.TimeoutError):
        cache.get("key")


def test_reset(lab, cache):
    with lab.reject(6379), pytest.raises(redis.ConnectionError):
        cache.get("key")
    assert cache.ping()
