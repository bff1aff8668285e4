import static java.nio.charset.StandardCharsets.UTF_8;

import java.io.*;
import java.net.URI;
import java.net.http.*;
import java.nio.file.*;
import java.security.SecureRandom;
import java.time.*;
import java.util.*;
import java.util.concurrent.*;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.function.Consumer;
import java.util.regex.Pattern;

/**
 * A thread-safe Hourmark client for Java 25. As a program: java Hourmark.java STATE_FILE URL..., reading `app time_ms value_ms` lines.
 * A line can end with optional fields, each as a tab and `name=value`, or `labels.name=value` for a label.
 */
public final class Hourmark implements Closeable, Flushable {
    /** A response that rejects some or all lines of the request body. Rejected lines are not retried. */
    public record Refusal(int status, String answer, String body) {}

    private record Identity(String producer, long sequence) {}

    private record Batch(Identity identity, String body) {}

    private static final int BATCH_EVENTS = 1000;
    private static final int ATTEMPT_SECONDS = 10;
    private static final Pattern REJECTED = Pattern.compile("\"rejected\"\\s*:\\s*(\\d+)");
    private static final SecureRandom RANDOM = new SecureRandom();
    private static final HttpClient HTTP = // does not follow redirects
            HttpClient.newBuilder().version(HttpClient.Version.HTTP_1_1).connectTimeout(Duration.ofSeconds(ATTEMPT_SECONDS)).build();

    private final List<URI> urls = new ArrayList<>();
    private final Path stateFile;
    private final Consumer<Refusal> onRefused;
    private final Duration retryFor;
    private final List<String> lines = new ArrayList<>();
    private Batch frozen;
    private long notBefore = System.nanoTime();
    private String failure;

    /** onRefused must not call the client. */
    public Hourmark(List<String> urls, Path stateFile, Consumer<Refusal> onRefused, Duration retryFor) {
        if (urls.isEmpty() || !urls.stream().allMatch(url -> url.matches("https?://.+"))) {
            throw new IllegalArgumentException("expected http or https URLs, got " + urls);
        }
        urls.forEach(url -> this.urls.add(URI.create(url.replaceAll("/+$", "") + "/v1/events?errors_max=" + BATCH_EVENTS)));
        this.stateFile = stateFile;
        this.onRefused = onRefused;
        this.retryFor = retryFor;
    }

    /** Rejects NaN and infinity. An IOException means that a flush failed. The event is kept, so do not record it again. */
    public void record(String app, Instant time, double ms) throws IOException {
        record(app, time, ms, Map.of());
    }

    /** Records an event with optional fields: "method", "route", "status", "error" (a Boolean or an error text), and "labels" (a Map). */
    public synchronized void record(String app, Instant time, double ms, Map<String, ?> fields) throws IOException {
        if (!Double.isFinite(ms)) throw new IllegalArgumentException("expected a finite value, got " + ms);
        var line = new StringBuilder("{\"app_id\":" + json(app) + ",\"timestamp\":" + time.toEpochMilli() + ",\"response_time_ms\":" + ms);
        fields.forEach((name, value) -> line.append(',').append(json(name)).append(':').append(json(value)));
        lines.add(line + "}\n");
        if (lines.size() >= BATCH_EVENTS) flush();
    }

    private static String json(Object value) {
        if (value == null || value instanceof Boolean || value instanceof Integer) return String.valueOf(value);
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
        return text + "\"";
    }

    /** Sends all recorded events. After an IOException, the unsent events are kept for the next flush. */
    @Override
    public synchronized void flush() throws IOException {
        try {
            while (frozen != null || !lines.isEmpty()) {
                if (frozen == null) {
                    var taken = lines.subList(0, Math.min(lines.size(), BATCH_EVENTS));
                    frozen = new Batch(nextIdentity(), String.join("", taken));
                    taken.clear();
                }
                var refusal = deliver(frozen);
                frozen = null;
                refusal.ifPresent(onRefused);
            }
        } catch (InterruptedException e) {
            Thread.currentThread().interrupt();
            throw new InterruptedIOException("batch kept for the next flush: interrupted");
        }
    }

    @Override
    public void close() throws IOException {
        flush();
    }

    private Optional<Refusal> deliver(Batch batch) throws IOException, InterruptedException {
        var request = HttpRequest.newBuilder().POST(HttpRequest.BodyPublishers.ofString(batch.body()))
                .header("Content-Type", "application/x-ndjson")
                .header("Hourmark-Producer", batch.identity().producer())
                .header("Hourmark-Sequence", Long.toString(batch.identity().sequence()));
        String key = System.getenv().getOrDefault("HOURMARK_KEY", "");
        if (!key.isEmpty()) request.header("Authorization", "Bearer " + key);
        long deadline = System.nanoTime() + retryFor.toNanos();
        for (long backOffMs = 100; notBefore - deadline <= 0; backOffMs = Math.min(2 * backOffMs, 5000)) {
            TimeUnit.NANOSECONDS.sleep(notBefore - System.nanoTime());
            long waitMs = RANDOM.nextLong(backOffMs / 2, backOffMs);
            var attempt = HTTP.sendAsync(request.uri(urls.get(0)).build(), HttpResponse.BodyHandlers.ofString());
            try {
                var response = attempt.get(ATTEMPT_SECONDS, TimeUnit.SECONDS); // unlike a request timeout, this includes the body
                int status = response.statusCode();
                var rejected = REJECTED.matcher(response.body());
                boolean unknown = status == 200 ? !rejected.find()
                        : status >= 500 || status == 408 || status == 429 || response.body().contains("\"incomplete_body\"");
                if (!unknown) {
                    boolean refused = status != 200 || !rejected.group(1).equals("0");
                    return refused ? Optional.of(new Refusal(status, response.body(), batch.body())) : Optional.empty();
                }
                failure = status + " " + response.body();
                var retryAfter = response.headers().firstValue("Retry-After").orElse("");
                if (retryAfter.matches("\\d{1,9}")) waitMs = Math.max(waitMs, 1000 * Long.parseLong(retryAfter));
            } catch (ExecutionException | TimeoutException e) {
                failure = Objects.requireNonNullElse(e.getCause(), e).toString();
            } finally {
                attempt.cancel(true);
            }
            Collections.rotate(urls, -1);
            notBefore = System.nanoTime() + TimeUnit.MILLISECONDS.toNanos(waitMs);
        }
        TimeUnit.NANOSECONDS.sleep(deadline - System.nanoTime());
        throw new IOException("batch kept for the next flush: " + failure);
    }

    // Each batch appends one random byte to the state file. The first 16 bytes are the producer ID, and the file length is the
    // sequence number. The ID must survive restarts: the server remembers a limited number of producers for a day each, so a crash loop
    // with a new ID at every start could reach that limit. The server rejects sequence numbers older than the latest 4,096, so they
    // cannot be random or come from a clock. The file length never decreases, even after a crash. If the length grew by exactly one,
    // no other process appended at the same time, so processes can share the file without a lock.
    private Identity nextIdentity() throws IOException {
        try (var out = new FileOutputStream(stateFile.toFile(), true); var in = Files.newInputStream(stateFile)) {
            while (true) {
                long before = out.getChannel().size();
                out.write(RANDOM.nextInt(256));
                if (before >= 16 && out.getChannel().size() == before + 1) {
                    out.getFD().sync();
                    return new Identity(HexFormat.of().formatHex(in.readNBytes(16)), before + 1);
                }
            }
        }
    }

    public static void main(String[] args) {
        if (args.length < 2) {
            System.err.println("usage: java Hourmark.java STATE_FILE URL... < lines of `app time_ms value_ms`");
            System.exit(1);
        }
        var exitCode = new AtomicInteger();
        Consumer<String> fail = message -> {
            exitCode.set(1);
            System.err.println(message);
        };
        Consumer<Refusal> onRefused = refusal -> fail.accept("rejected: " + refusal.status() + " " + refusal.answer());
        var retryFor = Duration.ofSeconds(Long.parseLong(System.getenv().getOrDefault("RETRY_SECONDS", "30")));
        var input = new LineNumberReader(new InputStreamReader(System.in, UTF_8));
        var format = Pattern.compile("(.*) (\\S+) (\\S+)", Pattern.DOTALL);
        try (var client = new Hourmark(List.of(args).subList(1, args.length), Path.of(args[0]), onRefused, retryFor)) {
            for (String line; (line = input.readLine()) != null; ) {
                try {
                    var parts = line.split("\t", -1);
                    var optional = new HashMap<String, Object>();
                    var labels = new HashMap<String, String>();
                    for (int i = 1; i < parts.length; i++) {
                        var pair = parts[i].split("=", 2);
                        var value = pair.length > 1 ? pair[1] : "";
                        if (pair[0].startsWith("labels.")) labels.put(pair[0].substring("labels.".length()), value);
                        else optional.put(pair[0], value);
                    }
                    if (!labels.isEmpty()) optional.put("labels", labels);
                    var fields = format.matcher(parts[0]);
                    if (!fields.matches()) throw new IllegalArgumentException("expected `app time_ms value_ms`");
                    var time = Instant.ofEpochMilli(Long.parseLong(fields.group(2)));
                    client.record(fields.group(1), time, Double.parseDouble(fields.group(3)), optional);
                } catch (IllegalArgumentException e) {
                    fail.accept("line " + input.getLineNumber() + ": " + e.getMessage());
                } catch (IOException e) {
                    System.err.println(e.getMessage());
                }
            }
        } catch (IOException e) {
            fail.accept("gave up: " + e.getMessage());
        }
        System.exit(exitCode.get());
    }
}
