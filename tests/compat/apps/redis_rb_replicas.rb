# redis-rb with its default settings. With Sentinel it reads from a replica, and checks the role of each server.
require "redis"
require "uri"

$stdout.sync = true

def connect(role)
  urls = ENV.fetch("REDIS_URL").split(";").map { |url| URI(url) }
  return Redis.new if urls.first.scheme == "redis"

  Redis.new(url: "redis://mymaster", sentinels: urls.map { |url| { host: url.host, port: url.port } }, role: role)
end

def write_and_read(writer, reader, value)
  writer.set("key", value)
  raise "a stale read" unless reader.get("key") == value
end

writer = connect(:master)
reader = connect(:slave)
write_and_read(writer, reader, "before")
puts "lose the leader"
$stdin.gets
start = Time.now
write_and_read(writer, reader, "after")
puts format("longest pause of calls: %.2f s", Time.now - start)
