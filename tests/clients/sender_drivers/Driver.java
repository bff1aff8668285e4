import java.security.Provider;
import java.security.SecureRandomSpi;
import java.security.Security;
import java.time.Duration;
import java.time.Instant;
import java.util.Arrays;
import java.util.List;
import java.util.Map;
import java.util.Scanner;
import java.util.concurrent.ThreadLocalRandom;

/** Drives the Java sender. senders.py describes the arguments and the commands. */
final class Driver {
    private static volatile boolean isRestored;

    public static void main(String[] args) {
        Security.insertProviderAt(new RandomProvider(), 1);
        var urls = List.of(args).subList(3, args.length);
        var sender = new HourmarkSender(urls, Long.parseLong(args[1]), Duration.ofMillis(Long.parseLong(args[2])));
        var fields = Map.of("route", "/größe \"x\"", "error", new Exception("timed out"), "labels", Map.of("version", "1"));
        for (var input = new Scanner(System.in); input.hasNextLine(); ) {
            var words = input.nextLine().split(" ");
            if (words[0].equals("close")) {
                sender.close();
            } else if (words[0].equals("flush")) {
                System.out.print(sender.flush() ? "1 " : "0 ");
            } else if (words[0].equals("restore")) {
                isRestored = true;
            } else {
                for (int count = Integer.parseInt(words[1]); count > 0; count--) {
                    sender.record(args[0], Instant.ofEpochMilli(1_704_067_200_000L), Double.parseDouble(words[2]), fields);
                }
            }
            var counts = sender.counts();
            System.out.println(counts.sent() + " " + counts.pending() + " " + counts.dropped());
        }
    }

    @SuppressWarnings("serial")
    private static final class RandomProvider extends Provider {
        RandomProvider() {
            super("driver", "1", "Random bytes that the command `restore` replaces");
            put("SecureRandom.driver", RandomBytes.class.getName());
        }
    }

    @SuppressWarnings("serial")
    public static final class RandomBytes extends SecureRandomSpi {
        @Override
        protected void engineNextBytes(byte[] bytes) {
            if (isRestored) Arrays.fill(bytes, (byte) 0xab);
            else ThreadLocalRandom.current().nextBytes(bytes);
        }

        @Override
        protected void engineSetSeed(byte[] seed) {}

        @Override
        protected byte[] engineGenerateSeed(int size) {
            return new byte[size];
        }
    }
}
