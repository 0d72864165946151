"""Calls cache.incr() of django-redis 400 times from 8 threads, at the Redis port given as the
argument. Prints how many calls have raised an error that names EVAL, and the value at the end.
"""

import concurrent.futures
import sys

from django.conf import settings
from django.core.cache import cache

settings.configure(CACHES={"default": {"BACKEND": "django_redis.cache.RedisCache",
                                       "LOCATION": f"redis://127.0.0.1:{sys.argv[1]}/0"}})
cache.set("hits", 0, 600)
with concurrent.futures.ThreadPoolExecutor(8) as pool:
    calls = [pool.submit(lambda: cache.incr("hits")) for _ in range(400)]
print(sum("EVAL is not supported" in str(call.exception()) for call in calls), cache.get("hits"))
