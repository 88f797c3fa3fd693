# Sidekiq: jobs with arguments, retries and times; and none is lost with the leader.
#   ruby sidekiq_jobs.rb        the scenario
#   sidekiq -r ./sidekiq_jobs.rb   the worker

require "sidekiq"
require "sidekiq/api"

# How often Sidekiq looks for jobs that are due.
Sidekiq.options[:poll_interval_average] = 1

class Note
  include Sidekiq::Worker

  def perform(list, number)
    Sidekiq.redis { |redis| redis.rpush(list, number) }
  end
end

class Stubborn
  include Sidekiq::Worker
  sidekiq_options retry: 3
  sidekiq_retry_in { 1 }

  def perform(key)
    attempt = Sidekiq.redis { |redis| redis.incr(key) }
    raise "attempt #{attempt}" if attempt < 3
  end
end

class Hopeless
  include Sidekiq::Worker
  sidekiq_options retry: 0

  def perform
    raise "no way"
  end
end

EXACTLY_ONCE = ENV.key?("EXACTLY_ONCE") # through the sidecar proxy
DEADLINE_S = 90
CALLS_BEFORE = 50
CALLS_AFTERWARDS = 20

def wait_until(what)
  deadline = Process.clock_gettime(Process::CLOCK_MONOTONIC) + DEADLINE_S
  until yield
    raise "not within #{DEADLINE_S} s: #{what}" if Process.clock_gettime(Process::CLOCK_MONOTONIC) > deadline
    sleep 0.05
  end
end

def noted(list)
  Sidekiq.redis { |redis| redis.lrange(list, 0, -1) }.map(&:to_i)
end

def check_features
  50.times { |number| Note.perform_async("single", number) }
  Note.perform_bulk((0...500).map { |number| ["bulk", number] })
  wait_until("all jobs are done") { noted("single").size == 50 && noted("bulk").size == 500 }

  due = Time.now + 2
  Note.perform_at(due, "later", 1)
  raise "the job is not scheduled" unless Sidekiq::ScheduledSet.new.size == 1
  wait_until("the scheduled job is done") { noted("later") == [1] }
  raise "the scheduled job came early" if Time.now < due

  Stubborn.perform_async("attempts")
  wait_until("the third attempt succeeds") { Sidekiq.redis { |redis| redis.get("attempts") } == "3" }
  Hopeless.perform_async
  wait_until("the job is dead") { Sidekiq::DeadSet.new.size == 1 }
  wait_until("the jobs are counted") { Sidekiq::Stats.new.processed >= 555 }
  raise "the worker is not listed" unless Sidekiq::ProcessSet.new.size == 1
end

# tests/compat/apps/apps.py reads this line, kills the leader, and answers once another node leads.
def lose_leader
  $stdout.puts "lose the leader"
  $stdout.flush
  raise "nobody answered" unless $stdin.gets
end

def check_none_is_lost
  lost = nil
  acknowledged = []
  number = afterwards = 0
  while afterwards < CALLS_AFTERWARDS
    lost = Thread.new { lose_leader } if number == CALLS_BEFORE
    late = lost && !lost.alive?
    begin
      Note.perform_async("kept", number)
      acknowledged << number
      afterwards += 1 if late
    rescue Redis::BaseError
      raise if EXACTLY_ONCE
    end
    number += 1
    sleep 0.005
  end
  lost.join
  puts "#{acknowledged.size} acknowledged and #{number - acknowledged.size} failed across the end of the leader"
  # BRPOP removes a job from its list before the worker gets the reply. So a job whose reply was lost is gone, at
  # most one for each thread.
  wait_until("the acknowledged jobs are done") { (acknowledged - noted("kept")).size <= (EXACTLY_ONCE ? 0 : WORKER_THREADS) }
  raise "a job was repeated: #{noted("kept")}" if EXACTLY_ONCE && noted("kept").sort != acknowledged
end

WORKER_THREADS = 2

if $PROGRAM_NAME == __FILE__
  check_features
  check_none_is_lost
end
