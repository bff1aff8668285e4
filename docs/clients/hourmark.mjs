// A Hourmark client for Node 26+. As a program: node hourmark.mjs STATE_FILE URL... < lines of `app time_ms value_ms`.
// A line can end with optional fields, each as a tab and `name=value`, or `labels.name=value` for a label.
import { randomBytes } from "node:crypto";
import { existsSync, realpathSync } from "node:fs";
import { open } from "node:fs/promises";
import { createInterface } from "node:readline";
import { setTimeout as sleep } from "node:timers/promises";
import { fileURLToPath } from "node:url";

const BATCH_EVENTS = 1000;
const ATTEMPT_MS = 10_000;

// The state file grows by a random byte for each batch: its first 16 bytes are the producer, its length is the sequence.
// The server remembers a producer for a day and has room for only so many, so a new id at each start would let a crash loop fill
// that room. It refuses sequences below the newest 4,096, so they cannot be random or come from a clock. A length only grows,
// whenever the process dies. If it grew by exactly one, that byte is ours: processes that share the file need no lock.
async function nextIdentity(path) {
  const file = await open(path, "a+");
  try {
    for (;;) {
      const before = (await file.stat()).size;
      await file.appendFile(randomBytes(1));
      if (before >= 16 && (await file.stat()).size === before + 1) {
        await file.sync();
        const { buffer } = await file.read(Buffer.alloc(16), 0, 16, 0);
        return { "Hourmark-Producer": buffer.toString("hex"), "Hourmark-Sequence": String(before + 1) };
      }
    }
  } finally {
    await file.close();
  }
}

export class Client {
  #urls; #stateFile; #onRefused; #retryMs;
  #lines = [];
  #frozen = null;
  #lastFlush = Promise.resolve();
  #waitingFlush = null;
  #notBefore = 0;
  #failure = "";

  /** onRefused(status, answer, body) hears of events that are not sent again. */
  constructor(urls, stateFile, onRefused, retryMs = 30_000) {
    if (!urls.length || !urls.every((url) => /^https?:\/\//.test(url))) throw new TypeError(`expected http or https URLs, got ${urls}`);
    this.#urls = urls.map((url) => new URL(`${url.replace(/\/+$/, "")}/v1/events?errors_max=${BATCH_EVENTS}`));
    this.#stateFile = stateFile;
    this.#onRefused = onRefused;
    this.#retryMs = retryMs;
  }

  /**
   * Adds an event. The optional fields are { method, route, status, error, labels }, where error is a boolean, an error text or an Error.
   * The value is null for a failure without a duration.
   * Rejects NaN and Infinity with a RangeError. Any other error means that a flush failed. The event is kept, so do not record it again.
   */
  async record(app, timeMs, valueMs, fields = {}) {
    const isValid = Number.isSafeInteger(timeMs) && (valueMs === null || Number.isFinite(valueMs));
    if (!isValid) throw new RangeError("expected an integer time and a finite value");
    const error = fields.error instanceof Error ? String(fields.error) : fields.error; // JSON would make it {}, which is ignored.
    this.#lines.push(JSON.stringify({ ...fields, error, app_id: app, timestamp: timeMs, response_time_ms: valueMs }) + "\n");
    if (this.#lines.length >= BATCH_EVENTS) await this.flush();
  }

  /** Sends all events recorded so far, after any flush that is under way. If it rejects, the rest is kept for the next flush. */
  flush() {
    const drain = () => this.#drain();
    this.#lastFlush = this.#waitingFlush ??= this.#lastFlush.then(drain, drain); // callers share it, so none pile up in an outage
    return this.#lastFlush;
  }

  close() {
    return this.flush();
  }

  async #drain() {
    this.#waitingFlush = null;
    let batches = Math.ceil(this.#lines.length / BATCH_EVENTS); // counted now: a steady flow of events must not keep a flush going
    while (this.#frozen || batches-- > 0) {
      this.#frozen ??= { identity: await nextIdentity(this.#stateFile), body: this.#lines.splice(0, BATCH_EVENTS).join("") };
      const { identity, body } = this.#frozen;
      const { status, answer, refused } = await this.#deliver(identity, body);
      this.#frozen = null;
      if (refused) this.#onRefused(status, answer, body);
    }
  }

  async #deliver(identity, body) {
    const request = { method: "POST", headers: { "Content-Type": "application/x-ndjson", ...identity }, body, redirect: "manual" };
    if (process.env.HOURMARK_KEY) request.headers.Authorization = `Bearer ${process.env.HOURMARK_KEY}`;
    const deadline = performance.now() + this.#retryMs;
    for (let backOff = 100; ; backOff = Math.min(2 * backOff, 5000)) {
      await sleep(Math.max(0, Math.min(this.#notBefore, deadline) - performance.now()));
      if (this.#notBefore > deadline) throw new Error(`batch kept for the next flush: ${this.#failure}`);
      let wait = backOff * (0.5 + Math.random() / 2);
      try {
        const response = await fetch(this.#urls[0], { ...request, signal: AbortSignal.timeout(ATTEMPT_MS) });
        const { status } = response;
        const answer = await response.text();
        const rejected = status === 200 ? JSON.parse(answer).rejected : undefined;
        if (Number.isInteger(rejected)) return { status, answer, refused: rejected > 0 };
        const unknown = status >= 500 || [200, 408, 429].includes(status) || answer.includes('"incomplete_body"'); // 200: no receipt
        if (!unknown) return { status, answer, refused: true };
        this.#failure = `${status} ${answer}`;
        wait = Math.max(wait, 1000 * Number(response.headers.get("Retry-After")) || 0);
      } catch (error) {
        this.#failure = String(error.cause ?? error);
      }
      this.#urls.push(this.#urls.shift());
      this.#notBefore = performance.now() + wait;
    }
  }
}

async function main([stateFile, ...urls]) {
  const fail = (message) => {
    process.exitCode = 1;
    console.error(message);
  };
  if (!urls.length) return fail("usage: hourmark.mjs STATE_FILE URL... < lines of `app time_ms value_ms`");
  const retryMs = 1000 * (Number(process.env.RETRY_SECONDS) || 30);
  const client = new Client(urls, stateFile, (status, answer) => fail(`rejected: ${status} ${answer}`), retryMs);
  let number = 0;
  for await (const line of createInterface({ input: process.stdin, crlfDelay: Infinity })) {
    number += 1;
    const [event, ...pairs] = line.split("\t");
    const [, app, timeMs, valueMs] = /^(.*) (\S+) (\S+)$/s.exec(event) ?? [];
    const fields = {};
    for (const pair of pairs) {
      const [, isLabel, name, value] = /^(labels\.)?([^=]*)=?(.*)$/s.exec(pair);
      if (isLabel) fields.labels = { ...fields.labels, [name]: value };
      else fields[name] = value;
    }
    await client.record(app, Number(timeMs), Number(valueMs), fields).catch((error) => {
      if (error instanceof RangeError) fail(`line ${number}: ${error.message}`);
      else console.error(error.message);
    });
  }
  await client.close().catch((error) => fail(`gave up: ${error.message}`));
}

if (existsSync(process.argv[1] ?? "") && realpathSync(process.argv[1]) === fileURLToPath(import.meta.url)) main(process.argv.slice(2));
