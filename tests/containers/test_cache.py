import pytest
from redis import TimeoutError
from testcontainers.redis import RedisContainer


def test_read_times_out(lab):
    with RedisContainer("redis:7") as container:
        cache = container.get_client(socket_timeout=2, retry=None)
        cache.set("key", 1)
        with lab.partition("host"), pytest.raises(TimeoutError):
            cache.get("key")
