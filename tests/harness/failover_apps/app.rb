# The application for redis-rb. See ../failover.py.
require "redis"

name, block, password, *workloads = ARGV

def connect(block, password)
  eval("#{block}\nclient")
end

def call(client, workload, key, number)
  case workload
  when "counter" then client.incr(key)
  when "pipeline" then client.pipelined { |commands| 10.times { commands.incr(key) } }.last
  when "pop" then client.blpop(key, timeout: 1).last
  when "lock" then client.set("#{key}:#{number}", 1, nx: true, ex: 60) ? 1 : 0
  when "watch"
    client.watch(key) do
      value = client.get(key).to_i + 1
      client.multi { |transaction| transaction.set(key, value) } ? value : 0
    end
  end
end

workloads.map do |workload|
  Thread.new do
    client = connect(block, password)
    (0..).each do |number|
      result = begin
        call(client, workload, "#{name}:#{workload}", number)
      rescue StandardError => e
        e.inspect.dump
      end
      $stdout.syswrite("#{workload} #{result}\n")
      sleep 0.02
    end
  end
end.each(&:join)
