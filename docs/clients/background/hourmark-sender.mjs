// Sends events to Hourmark in the background, so that an outage never delays the caller. Needs Node.js 26 or newer.
//
// Each sender is a new producer with one batch in flight. A retry repeats the sequence number and the body, so the batch counts once.
import { randomBytes } from "node:crypto";
import { setTimeout as sleep } from "node:timers/promises";

const BATCH_BYTES = 512 * 1024; // Half of nginx's default limit for a request body.
const INTERVAL_MS = 1000;
const ATTEMPT_MS = 10_000;
const BACKOFF_MS_MIN = 100;
const BACKOFF_MS_MAX = 2000; // Leaves time for another attempt within the default timeout of `close`.
const RETRY_AFTER_MS_MAX = 60_000;
// A node may hold a periodic batch for 1.1 seconds, to share a write with other senders. Meanwhile, the buffer fills and `close` waits.
const PERIODIC_EVENTS_MAX = 1000;
const PERIODIC_BUFFER_BYTES_MIN = 4 * BATCH_BYTES;
const PERIODIC_CLOSE_MS_MIN = 3000;

/** @typedef {{ status: number, text: string, retryAfterMs: number }} Response The status is 0 after a network error. */

/** A bounded buffer of events, and the task that sends them. Create one for the lifetime of the process. */
export class Sender {
  #bufferBytesMax;
  #closeTimeoutMs;
  /** @type {string[]} */
  #lines = [];
  #bufferBytes = 0;
  #counts = { sent: 0, pending: 0, dropped: 0 };
  #accepted = 0;
  #droppedLogged = 0;
  /** @type {Set<{ target: number, finish: (isSettled: boolean) => void }>} Each waits for the first `target` accepted events. */
  #flushes = new Set();
  #isClosed = false;
  #wake = new AbortController();
  #stopped = new AbortController();
  #task;

  /**
   * Throws a TypeError unless `urls` has one or more HTTP or HTTPS URLs. The API key comes from HOURMARK_KEY.
   * @param {string[]} urls
   * @param {{ bufferBytesMax?: number, closeTimeoutMs?: number }} options
   */
  constructor(urls, { bufferBytesMax = 16 * 1024 * 1024, closeTimeoutMs = 5000 } = {}) {
    if (!urls.length || !urls.every((url) => /^https?:\/\//.test(url))) throw new TypeError(`expected http or https URLs, got ${urls}`);
    this.#bufferBytesMax = bufferBytesMax;
    this.#closeTimeoutMs = closeTimeoutMs;
    this.#task = this.#run(new Producer(urls, this.#stopped.signal));
    process.once("beforeExit", () => this.close());
  }

  /**
   * Buffers an event without waiting or throwing. Drops the event if it cannot be encoded, the buffer is full, or the sender is closed.
   * @param {string} app
   * @param {number} timeMs
   * @param {number | null} valueMs Null for a failure without a duration.
   * @param {Record<string, unknown>} fields Optional fields, such as method, route, status, error and labels.
   * @returns {void}
   */
  record(app, timeMs, valueMs, fields = {}) {
    const isValid = valueMs === null || Number.isFinite(valueMs);
    const line = isValid ? encode({ ...fields, app_id: app, timestamp: timeMs, response_time_ms: valueMs }) : null;
    if (!line || this.#isClosed || this.#bufferBytes + Buffer.byteLength(line) > this.#bufferBytesMax) {
      this.#counts.dropped += 1;
      return;
    }
    this.#lines.push(line);
    this.#bufferBytes += Buffer.byteLength(line);
    this.#accepted += 1;
    this.#counts.pending += 1;
  }

  /**
   * Returns how many events were acknowledged, are buffered or in flight, and were dropped or rejected.
   * @returns {{ sent: number, pending: number, dropped: number }}
   */
  counts() {
    return { ...this.#counts };
  }

  /**
   * Sends the events recorded so far, and waits up to the close timeout.
   * @returns {Promise<boolean>} False if some of these events are still pending. Never rejects.
   */
  async flush() {
    if (!this.#counts.pending) return true;
    return new Promise((resolve) => {
      // This timer also keeps the process alive between retries.
      const timer = setTimeout(() => flush.finish(false), this.#closeTimeoutMs);
      const flush = {
        target: this.#accepted,
        finish: (/** @type {boolean} */ isSettled) => {
          clearTimeout(timer);
          this.#flushes.delete(flush);
          resolve(isSettled);
        },
      };
      this.#flushes.add(flush);
      this.#wake.abort();
    });
  }

  /**
   * Sends the pending events, and drops those that remain after the timeout. Also runs when the event loop has no more work.
   * @returns {Promise<void>} Never rejects.
   */
  async close() {
    this.#isClosed = true;
    this.#wake.abort();
    // This timer also keeps the process alive between retries.
    const timer = setTimeout(() => this.#stopped.abort(), this.#closeTimeoutMs);
    await this.#task;
    clearTimeout(timer);
  }

  /**
   * @param {Producer} producer
   * @returns {Promise<void>}
   */
  async #run(producer) {
    const canWait = this.#bufferBytesMax >= PERIODIC_BUFFER_BYTES_MIN && this.#closeTimeoutMs >= PERIODIC_CLOSE_MS_MIN;
    while (!this.#isClosed || this.#lines.length) {
      this.#wake = new AbortController();
      if (!this.#isUrgent()) await pause(INTERVAL_MS, this.#wake.signal);
      const isPeriodic = canWait && !this.#isUrgent() && this.#lines.length <= PERIODIC_EVENTS_MAX;
      const batch = this.#takeBatch();
      const sent = batch.length ? await producer.deliver(batch, () => this.#logDrops(), { isPeriodic }) : 0;
      this.#counts.sent += sent;
      this.#counts.pending -= batch.length;
      this.#counts.dropped += batch.length - sent;
      this.#logDrops();
      for (const flush of this.#flushes) if (this.#accepted - this.#counts.pending >= flush.target) flush.finish(true);
    }
  }

  /** @returns {boolean} */
  #isUrgent() {
    return this.#isClosed || this.#flushes.size > 0 || this.#bufferBytes >= BATCH_BYTES;
  }

  /** @returns {string[]} */
  #takeBatch() {
    let count = 0;
    let batchBytes = 0;
    for (; count < this.#lines.length && batchBytes < BATCH_BYTES; count += 1) batchBytes += Buffer.byteLength(this.#lines[count]);
    this.#bufferBytes -= batchBytes;
    return this.#lines.splice(0, count);
  }

  /** @returns {void} */
  #logDrops() {
    const dropped = this.#counts.dropped - this.#droppedLogged;
    this.#droppedLogged += dropped;
    if (dropped) console.warn(`hourmark: dropped ${dropped} events`);
  }
}

/** Numbers the batches, and retries each batch on one node after another. */
class Producer {
  #urls;
  #urlIndex = 0;
  #stopped;
  #sequence = 0;
  /** @type {Record<string, string>} */
  #headers = { "Content-Type": "application/x-ndjson" };

  /**
   * @param {string[]} urls
   * @param {AbortSignal} stopped
   */
  constructor(urls, stopped) {
    this.#urls = urls.map((url) => new URL(`${url.replace(/\/+$/, "")}/v1/events`));
    this.#stopped = stopped;
    const key = process.env.HOURMARK_KEY?.trim();
    if (key) this.#headers.Authorization = `Bearer ${key}`;
  }

  /**
   * Retries until a response is final or the sender stops.
   * @param {string[]} batch
   * @param {() => void} logDrops
   * @param {{ isPeriodic: boolean }} options
   * @returns {Promise<number>} The number of acknowledged events.
   */
  async deliver(batch, logDrops, { isPeriodic }) {
    // Copies of a process that are restored from a snapshot must not share an ID.
    this.#headers["Hourmark-Producer"] ??= randomBytes(16).toString("hex");
    this.#sequence += 1;
    this.#headers["Hourmark-Sequence"] = String(this.#sequence);
    let headers = isPeriodic ? { ...this.#headers, "Hourmark-Periodic": "true" } : this.#headers;
    for (let backoffMs = BACKOFF_MS_MIN; !this.#stopped.aborted; backoffMs = Math.min(2 * backoffMs, BACKOFF_MS_MAX)) {
      const response = await this.#post(batch.join(""), headers);
      const summary = `${response.status} ${response.text.slice(0, 1000)}`;
      const rejected = countRejected(response, batch.length);
      if (rejected !== null) {
        if (rejected) console.warn(`hourmark: events were rejected: ${summary}`);
        return batch.length - rejected;
      }
      if (backoffMs === BACKOFF_MS_MIN) console.warn(`hourmark: retrying a batch: ${summary}`);
      logDrops(); // The process may be killed before the outage ends. The backoff limits the rate.
      headers = this.#headers; // A retry is already late, so no node should hold it.
      this.#urlIndex = (this.#urlIndex + 1) % this.#urls.length;
      await pause(Math.max(backoffMs * (0.5 + Math.random() / 2), Math.min(response.retryAfterMs, RETRY_AFTER_MS_MAX)), this.#stopped);
    }
    return 0;
  }

  /**
   * @param {string} body
   * @param {Record<string, string>} headers
   * @returns {Promise<Response>}
   */
  async #post(body, headers) {
    const attempt = new AbortController();
    const abort = () => attempt.abort();
    const timer = setTimeout(abort, ATTEMPT_MS);
    this.#stopped.addEventListener("abort", abort);
    try {
      const url = this.#urls[this.#urlIndex];
      const response = await fetch(url, { method: "POST", headers, body, redirect: "manual", signal: attempt.signal });
      const retryAfterMs = 1000 * Number(response.headers.get("Retry-After")) || 0;
      return { status: response.status, text: await response.text(), retryAfterMs };
    } catch (error) {
      return { status: 0, text: String(error instanceof Error && error.cause ? error.cause : error), retryAfterMs: 0 };
    } finally {
      clearTimeout(timer);
      this.#stopped.removeEventListener("abort", abort);
    }
  }
}

/**
 * @param {Response} response
 * @param {number} batchEvents
 * @returns {number | null} The number of rejected events, or null if the batch must be retried.
 */
function countRejected({ status, text }, batchEvents) {
  if ([0, 408, 429].includes(status) || status >= 500 || (status === 400 && text.includes('"incomplete_body"'))) return null;
  if (status !== 200) return batchEvents;
  try {
    const { rejected } = JSON.parse(text);
    return Number.isInteger(rejected) ? rejected : null;
  } catch {
    return null; // The response is not from Hourmark.
  }
}

/**
 * @param {Record<string, unknown>} event
 * @returns {string | null} A line of JSON, or null if a field has no JSON form.
 */
function encode(event) {
  try {
    if (event.error instanceof Error) event.error = String(event.error); // JSON would make it {}, which the server ignores.
    return `${JSON.stringify(event)}\n`;
  } catch {
    return null;
  }
}

/**
 * Waits until the time has passed or the signal aborts, without keeping the process alive.
 * @param {number} ms
 * @param {AbortSignal} signal
 * @returns {Promise<void>}
 */
function pause(ms, signal) {
  return sleep(ms, undefined, { signal, ref: false }).catch(() => {});
}
