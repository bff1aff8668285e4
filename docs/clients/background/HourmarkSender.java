import java.net.URI;
import java.net.http.HttpClient;
import java.net.http.HttpRequest;
import java.net.http.HttpResponse;
import java.time.Duration;
import java.time.Instant;
import java.util.ArrayDeque;
import java.util.ArrayList;
import java.util.Collections;
import java.util.HashMap;
import java.util.HexFormat;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.OptionalInt;
import java.util.Queue;
import java.util.StringJoiner;
import java.util.UUID;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.ThreadLocalRandom;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.TimeoutException;
import java.util.function.BooleanSupplier;
import java.util.regex.Pattern;

/**
 * Sends events to Hourmark from a background thread, so that an outage never delays the caller. Needs Java 25 or newer.
 *
 * <p>Each sender is a new producer with one batch in flight. A retry repeats the sequence number and the body, so the batch counts once.
 * A sender is thread-safe. Create one for the lifetime of the process.
 */
public final class HourmarkSender implements AutoCloseable {
    /** The recorded events. Each event is in exactly one of the counts. */
    public record Counts(long sent, long pending, long dropped) {}

    private static final int BATCH_BYTES = 512 * 1024; // Half of nginx's default limit for a request body.
    private static final long INTERVAL_MS = 1000;
    private static final long ATTEMPT_MS = 10_000;
    private static final long BACKOFF_MS_MIN = 100;
    private static final long BACKOFF_MS_MAX = 2000; // Leaves time for another attempt within the default timeout of `close`.
    private static final long RETRY_AFTER_MS_MAX = 60_000;
    // A node may hold a periodic batch for 1.1 seconds, to share a write with other senders. Meanwhile, the buffer fills and `close` waits.
    private static final int PERIODIC_EVENTS_MAX = 1000;
    private static final long PERIODIC_BUFFER_BYTES_MIN = 4 * BATCH_BYTES;
    private static final long PERIODIC_CLOSE_MS_MIN = 3000;

    private final long bufferBytesMax;
    private final Duration closeTimeout;
    private final Thread thread;

    // The monitor guards these fields, and is never held during I/O. Lines are ASCII, so their length is their size in bytes.
    private final Queue<String> lines = new ArrayDeque<>();
    private long bufferBytes;
    private long sent;
    private long pending;
    private long dropped;
    private long droppedLogged;
    private long accepted;
    private long flushTarget; // The value of `accepted` at the latest flush.
    private boolean isExiting;
    private boolean isClosed;

    /** Starts a sender with a buffer of 16 MiB and a close timeout of 5 seconds. */
    public HourmarkSender(List<String> urls) {
        this(urls, 16 * 1024 * 1024, Duration.ofSeconds(5));
    }

    /** Throws IllegalArgumentException unless there are one or more HTTP or HTTPS URLs. The API key comes from HOURMARK_KEY. */
    public HourmarkSender(List<String> urls, long bufferBytesMax, Duration closeTimeout) {
        var producer = new Producer(urls);
        this.bufferBytesMax = bufferBytesMax;
        this.closeTimeout = closeTimeout;
        thread = Thread.ofPlatform().name("hourmark-sender").daemon().start(() -> run(producer));
        Runtime.getRuntime().addShutdownHook(new Thread(this::flushAtExit, "hourmark-exit"));
    }

    /**
     * Buffers an event without waiting or throwing. The optional fields include "method", "route", "status", "error" and "labels".
     * Drops the event if it cannot be encoded, the buffer is full, or the sender is closed.
     */
    public void record(String app, Instant time, double ms, Map<String, ?> fields) {
        var line = encode(app, time, ms, fields);
        synchronized (this) {
            if (line.isEmpty() || isClosed || bufferBytes + line.get().length() > bufferBytesMax) {
                dropped++;
                return;
            }
            lines.add(line.get());
            bufferBytes += line.get().length();
            accepted++;
            pending++;
        }
    }

    /** Returns how many events were acknowledged, are buffered or in flight, and were dropped or rejected. */
    public synchronized Counts counts() {
        return new Counts(sent, pending, dropped);
    }

    /** Sends the events recorded so far, and waits up to the close timeout. Returns false if some of them are still pending. */
    public synchronized boolean flush() {
        long target = accepted;
        flushTarget = target;
        return await(() -> accepted - pending >= target);
    }

    /** Sends the pending events, and drops those that remain after the timeout. */
    @Override
    public void close() {
        synchronized (this) {
            isClosed = true;
            flush();
            thread.interrupt();
            lines.clear();
            dropped += pending;
            pending = 0;
            notifyAll();
        }
        logDrops();
    }

    // Shutdown hooks run concurrently. The sender stays open, because the hook of a web server may still be finishing requests.
    private void flushAtExit() {
        synchronized (this) {
            isExiting = true;
            await(() -> pending == 0);
        }
        logDrops();
        long unsent = counts().pending();
        if (unsent > 0) warn(unsent + " events are unsent at exit");
    }

    /** Wakes the thread, and waits for the condition up to the close timeout. */
    private synchronized boolean await(BooleanSupplier condition) {
        long deadline = System.nanoTime() + closeTimeout.toNanos();
        notifyAll();
        try {
            while (!condition.getAsBoolean() && deadline - System.nanoTime() > 0) {
                TimeUnit.NANOSECONDS.timedWait(this, deadline - System.nanoTime());
            }
        } catch (InterruptedException _) {
            Thread.currentThread().interrupt();
        }
        return condition.getAsBoolean();
    }

    private void run(Producer producer) {
        try {
            while (!Thread.interrupted()) {
                var batch = awaitBatch();
                if (!batch.lines().isEmpty()) settle(batch.lines().size(), producer.deliver(batch, this::logDrops));
                logDrops();
            }
        } catch (InterruptedException _) {
            // `close` has counted the pending events as dropped.
        }
    }

    private synchronized Batch awaitBatch() throws InterruptedException {
        long deadline = System.nanoTime() + TimeUnit.MILLISECONDS.toNanos(INTERVAL_MS);
        while (!isUrgent() && deadline - System.nanoTime() > 0) TimeUnit.NANOSECONDS.timedWait(this, deadline - System.nanoTime());
        boolean canWait = bufferBytesMax >= PERIODIC_BUFFER_BYTES_MIN && closeTimeout.toMillis() >= PERIODIC_CLOSE_MS_MIN;
        boolean isPeriodic = canWait && !isUrgent() && lines.size() <= PERIODIC_EVENTS_MAX;
        var batch = new ArrayList<String>();
        long batchBytes = 0;
        while (!lines.isEmpty() && batchBytes < BATCH_BYTES) {
            batchBytes += lines.element().length();
            batch.add(lines.remove());
        }
        bufferBytes -= batchBytes;
        return new Batch(batch, isPeriodic);
    }

    private synchronized boolean isUrgent() {
        return !lines.isEmpty() && (bufferBytes >= BATCH_BYTES || isExiting || accepted - pending < flushTarget);
    }

    private synchronized void settle(int events, int acknowledged) throws InterruptedException {
        if (Thread.interrupted()) throw new InterruptedException();
        sent += acknowledged;
        pending -= events;
        dropped += events - acknowledged;
        notifyAll();
    }

    private void logDrops() {
        long count;
        synchronized (this) {
            count = dropped - droppedLogged;
            droppedLogged = dropped;
        }
        if (count > 0) warn("dropped " + count + " events");
    }

    // java.util.logging removes its handlers during shutdown, which would hide the last warnings.
    private static void warn(String message) {
        System.err.printf("hourmark: %.1000s%n", message);
    }

    private static Optional<String> encode(String app, Instant time, double ms, Map<String, ?> fields) {
        try {
            var event = new HashMap<String, Object>(fields);
            event.putAll(Map.of("app_id", app, "timestamp", time.toEpochMilli(), "response_time_ms", ms));
            return Double.isFinite(ms) ? Optional.of(json(event) + "\n") : Optional.empty();
        } catch (RuntimeException _) { // An argument is null, or the conversion of a field to text failed.
            return Optional.empty();
        }
    }

    private static String json(Object value) {
        if (value == null || value instanceof Boolean || value instanceof Number) return String.valueOf(value);
        if (value instanceof Map<?, ?> map) {
            var members = new StringJoiner(",", "{", "}");
            map.forEach((name, member) -> members.add(json(String.valueOf(name)) + ":" + json(member)));
            return members.toString();
        }
        var text = new StringBuilder("\"");
        for (char c : value.toString().toCharArray()) {
            if (c < ' ' || c > '~' || c == '"' || c == '\\') text.append("\\u").append(HexFormat.of().toHexDigits(c));
            else text.append(c);
        }
        return text.append('"').toString();
    }

    private record Batch(List<String> lines, boolean isPeriodic) {}

    /** Numbers the batches, and retries each batch on one node after another. */
    private static final class Producer {
        private final HttpClient client =
                HttpClient.newBuilder().version(HttpClient.Version.HTTP_1_1).connectTimeout(Duration.ofMillis(ATTEMPT_MS)).build();
        private final List<HttpRequest.Builder> nodes = new ArrayList<>();
        private String id;
        private long sequence;

        Producer(List<String> urls) {
            if (urls.isEmpty()) throw new IllegalArgumentException("expected at least one URL");
            var request = HttpRequest.newBuilder().header("Content-Type", "application/x-ndjson");
            var key = System.getenv().getOrDefault("HOURMARK_KEY", "").strip();
            if (!key.isEmpty()) request.header("Authorization", "Bearer " + key);
            for (var url : urls) nodes.add(request.copy().uri(URI.create(url.replaceAll("/+$", "") + "/v1/events")));
        }

        /** Retries until a response is final. Returns the number of acknowledged events. */
        int deliver(Batch batch, Runnable logDrops) throws InterruptedException {
            // Copies of a process that are restored from a snapshot must not share an ID.
            if (id == null) id = UUID.randomUUID().toString();
            sequence++;
            int events = batch.lines().size();
            var headers = batch.isPeriodic() ? Map.of("Hourmark-Periodic", "true") : Map.<String, String>of();
            for (long backoffMs = BACKOFF_MS_MIN; ; backoffMs = Math.min(2 * backoffMs, BACKOFF_MS_MAX)) {
                var response = post(String.join("", batch.lines()), headers);
                var rejected = response.rejected(events);
                if (rejected.isPresent()) {
                    if (rejected.getAsInt() > 0) warn("events were rejected: " + response.status() + " " + response.text());
                    return events - rejected.getAsInt();
                }
                if (backoffMs == BACKOFF_MS_MIN) warn("retrying a batch: " + response.status() + " " + response.text());
                logDrops.run(); // The process may be killed before the outage ends. The backoff limits the rate.
                headers = Map.of(); // A retry is already late, so no node should hold it.
                Collections.rotate(nodes, -1);
                long jitteredMs = ThreadLocalRandom.current().nextLong(backoffMs / 2, backoffMs);
                Thread.sleep(Math.max(jitteredMs, Math.min(response.retryAfterMs(), RETRY_AFTER_MS_MAX)));
            }
        }

        private Response post(String body, Map<String, String> headers) throws InterruptedException {
            var request = nodes.getFirst().copy().header("Hourmark-Producer", id).header("Hourmark-Sequence", Long.toString(sequence));
            headers.forEach(request::header);
            request.POST(HttpRequest.BodyPublishers.ofString(body));
            var attempt = client.sendAsync(request.build(), HttpResponse.BodyHandlers.ofString());
            try {
                var response = attempt.get(ATTEMPT_MS, TimeUnit.MILLISECONDS); // Unlike a request timeout, this includes the body.
                var retryAfter = response.headers().firstValue("Retry-After").filter(text -> text.matches("\\d{1,9}")).orElse("0");
                return new Response(response.statusCode(), response.body(), 1000 * Long.parseLong(retryAfter));
            } catch (ExecutionException | TimeoutException e) {
                return new Response(0, e.toString(), 0);
            } finally {
                attempt.cancel(true);
            }
        }
    }

    /** The status is 0 after a network error. */
    private record Response(int status, String text, long retryAfterMs) {
        private static final Pattern REJECTED = Pattern.compile("\"rejected\"\\s*:\\s*(\\d{1,9})");

        /** Returns the number of rejected events, or nothing if the batch must be retried. */
        OptionalInt rejected(int batchEvents) {
            boolean isIncomplete = status == 400 && text.contains("\"incomplete_body\"");
            if (status == 0 || status == 408 || status == 429 || status >= 500 || isIncomplete) return OptionalInt.empty();
            if (status != 200) return OptionalInt.of(batchEvents);
            // A response without this field is not from Hourmark.
            return REJECTED.matcher(text).results().mapToInt(match -> Integer.parseInt(match.group(1))).findFirst();
        }
    }
}
