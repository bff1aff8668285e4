# Runs one service of shop.rb, and writes its tally to OUTPUT. The tally never reads a span. The SDK exports the spans itself.
#
#     main.rb SERVICE PORT OUTPUT
#
# Redis listens on PORT, and Puma on the next port.

require "bundler/setup"
require "json"

APP = File.expand_path("shop.rb", __dir__)
REQUESTS = {
  "/mails/anna" => 204,
  "/mails/nobody" => 204,
  "/exports/2026" => 204,
  "/exports/1900" => 204,
  "/exports/soon" => 500,
  "/syncs/bank" => 204,
  "/cleanups/carts" => 204,
  "/cleanups/orders" => 204,
  "/mails/ben" => 204
}.freeze
# Each accepted request enqueues a job, and SyncJob runs twice.
JOBS = REQUESTS.values.count(204) + 1

# What one service did. tests/data/spans/README.md describes the fields.
class Tally
  attr_reader :facts

  def initialize
    @facts = { work: {}, calls: {}, consumed: {}, overhead: {} }
    @lock = Mutex.new
  end

  # Counts the block as a unit of work, which fails if the block raises an exception.
  def work(name, &) = count(:work, name, &)

  # Counts the block as a call, which fails if the block raises an exception.
  def call(target, &) = count(:calls, target, &)

  def consumed(target, producer)
    @lock.synchronize { (@facts[:consumed][target] ||= Hash.new(0))[producer] += 1 }
  end

  def total(section)
    @lock.synchronize { @facts[section].values.sum { |entry| entry[:count] } }
  end

  private

  def count(section, name)
    has_failed = true
    yield.tap { has_failed = false }
  ensure
    @lock.synchronize do
      entry = @facts[section][name] ||= { count: 0, failed: 0 }
      entry[:count] += 1
      entry[:failed] += 1 if has_failed
    end
  end
end

def shop(port)
  require "net/http"
  require "puma"
  require "puma/server"
  require APP
  server = Puma::Server.new(Rails.application)
  server.add_tcp_listener("127.0.0.1", port)
  server.run
  REQUESTS.each do |path, status|
    response = Net::HTTP.post(URI("http://127.0.0.1:#{port}#{path}"), "", "Content-Type" => "text/plain")
    abort "#{path} got status #{response.code}" unless response.code.to_i == status
  end
  server.stop(true)
  OpenTelemetry.tracer_provider.shutdown
end

def worker
  require "sidekiq/cli"
  Thread.new do
    sleep 0.1 until TALLY.total(:work) == JOBS
    # Sidekiq's instrumentation exports the remaining spans at the start of the shutdown, so the last job must have ended by then.
    sleep 1
    Process.kill("TERM", Process.pid)
  end
  Sidekiq::CLI.instance.parse(["--require", APP, "--environment", "production"])
  Sidekiq::CLI.instance.run
end

service, port, output = ARGV
ENV.update("RAILS_ENV" => "production", "REDIS_URL" => "redis://127.0.0.1:#{port}/0", "OTEL_SERVICE_NAME" => service)
TALLY = Tally.new
at_exit { File.write(output, JSON.generate(facts: TALLY.facts)) }
service == "shop" ? shop(Integer(port) + 1) : worker
