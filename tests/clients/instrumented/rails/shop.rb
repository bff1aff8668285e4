# A Rails app whose requests enqueue jobs for Sidekiq, with and without Active Job. OpenTelemetry has its default settings.

require "rails"
require "action_controller/railtie"
require "active_job/railtie"
require "sidekiq"
require "sidekiq/rails"
require "opentelemetry/sdk"
require "opentelemetry/exporter/otlp"
require "opentelemetry/instrumentation/rails"
require "opentelemetry/instrumentation/sidekiq"

QUEUE = "sidekiq default"

class Shop < Rails::Application
  config.load_defaults 7.2
  config.root = Dir.pwd
  config.api_only = true
  config.eager_load = true
  config.logger = ActiveSupport::Logger.new($stderr)
  config.secret_key_base = SecureRandom.hex
  config.active_job.queue_adapter = :sidekiq

  initializer("opentelemetry") { OpenTelemetry::SDK.configure(&:use_all) }

  routes.append do
    %w[mails exports syncs cleanups].each { |collection| post "/#{collection}/:item", to: "jobs##{collection}" }
  end
end

Shop.initialize!

class ApplicationJob < ActiveJob::Base
  # Sidekiq would repeat a failed job after a random delay.
  sidekiq_options retry: false

  # A job that has run before was enqueued by the worker.
  before_perform { TALLY.consumed(QUEUE, executions > 1 ? "worker" : "shop") }
  around_perform { |job, block| TALLY.work(job.class.name, &block) }
  around_enqueue { |_, block| TALLY.call(QUEUE, &block) }
end

# Active Job handles the exception, so Sidekiq sees no failure.
class MailJob < ApplicationJob
  discard_on KeyError

  def perform(recipient)
    sleep 0.02
    raise KeyError, "unknown recipient" if recipient == "nobody"
  end
end

# The exception reaches Sidekiq. The long export outlasts the five seconds between two batches of spans.
class ExportJob < ApplicationJob
  def perform(year)
    sleep year == "1900" ? 0.04 : 6
    raise "no orders in this year" if year == "1900"
  end
end

# Both attempts have the same ID in Active Job, but are separate jobs in Sidekiq.
class SyncJob < ApplicationJob
  retry_on IOError, wait: 0, jitter: 0

  def perform(_partner)
    sleep 0.03
    raise IOError, "the partner is busy" if executions == 1
  end
end

class CleanupJob
  include Sidekiq::Job
  sidekiq_options retry: false

  def perform(table)
    TALLY.consumed(QUEUE, "shop")
    TALLY.work(self.class.name) do
      sleep 0.01
      raise "the table is locked" if table == "orders"
    end
  end
end

class JobsController < ActionController::API
  around_action { |_, action| TALLY.work("POST /#{action_name}/:item", &action) }

  def mails = MailJob.perform_later(params[:item])

  def exports = ExportJob.perform_later(Integer(params[:item]).to_s)

  def syncs = SyncJob.perform_later(params[:item])

  def cleanups = TALLY.call(QUEUE) { CleanupJob.perform_async(params[:item]) }
end
