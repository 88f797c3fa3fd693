# The application for redis-rb. See ../outage.py.
require "json"
require "redis"

_, block, password = ARGV
clients = {}
$stdout.sync = true
$stdin.each_line do |line|
  name, step, key = line.split
  client = clients[name]
  value = case step
          when "connect" then (clients[name] = eval("#{block}\nclient")).ping
          when "auth" then client.auth(password)
          when "select" then client.select(1)
          when "get" then client.get(key)
          when "set" then client.set(key, "value")
          when "lock" then client.set(key, "stolen", nx: true)
          when "pop" then client.blpop(key)
          when "subscribe" then client.subscribe(key) {}
          when "watch" then client.watch(key)
          when "unwatch" then client.unwatch
          when "multi", "queue", "discard" then true # the library sends a transaction as a whole
          when "exec" then client.multi { |transaction| transaction.set(key, "value") }
          end
  puts JSON.generate(value: value)
rescue Redis::BaseError => e
  puts JSON.generate(error: e.inspect)
end
