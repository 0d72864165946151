# Sends requests through Rack::Attack, which counts them at the Redis port given as the argument.
# Prints the status of each: 7 requests under a limit of 5, and then those of a client that is
# banned after its second bad request.
require "json"
require "redis"
require "rack"
require "rack/attack"

Rack::Attack.cache.store = Redis.new(host: "127.0.0.1", port: Integer(ARGV[0]))
# Windows begin at multiples of their length. This one is long enough never to end in the test.
Rack::Attack.throttle("requests", limit: 5, period: 1_000_000_000) do |request|
  request.ip if request.path == "/"
end
Rack::Attack.blocklist("probes") do |request|
  Rack::Attack::Allow2Ban.filter(request.ip, maxretry: 2, findtime: 1_000_000_000, bantime: 600) do
    request.path == "/probe"
  end
end

app = Rack::MockRequest.new(Rack::Attack.new(->(_env) { [200, {}, ["ok"]] }))
throttled = Array.new(7) { app.get("/", "REMOTE_ADDR" => "192.0.2.1").status }
banned = Array.new(3) { app.get("/probe", "REMOTE_ADDR" => "192.0.2.2").status }
puts JSON.generate([throttled, banned])
