# Uses Rails' cache at the Redis port given as the argument, and prints what it has seen.
require "json"
require "logger"
require "active_support"
require "active_support/cache"
require "active_support/cache/redis_cache_store"

cache = ActiveSupport::Cache::RedisCacheStore.new(url: "redis://127.0.0.1:#{ARGV[0]}", read_timeout: 60)
# A thousand of these names are too long for one DEL.
names = Array.new(2000) { |number| "old:#{'x' * 200}:#{number}" }
names.each_slice(100) { |some| cache.write_multi(some.to_h { |name| [name, 1] }, raw: true) }
before = cache.redis.dbsize
cache.delete_matched("old:*")
puts JSON.generate([before - cache.redis.dbsize, cache.increment("a", 1, expires_in: 60),
                    cache.increment("n" * 256, 1, expires_in: 60)])
