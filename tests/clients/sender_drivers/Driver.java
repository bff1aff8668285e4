import java.time.Duration;
import java.time.Instant;
import java.util.List;
import java.util.Map;
import java.util.Scanner;

/** Drives the Java sender. senders.py describes the arguments and the commands. */
final class Driver {
    public static void main(String[] args) {
        var urls = List.of(args).subList(3, args.length);
        var sender = new HourmarkSender(urls, Long.parseLong(args[1]), Duration.ofMillis(Long.parseLong(args[2])));
        var fields = Map.of("route", "/größe \"x\"", "error", new Exception("timed out"), "labels", Map.of("version", "1"));
        for (var input = new Scanner(System.in); input.hasNextLine(); ) {
            var words = input.nextLine().split(" ");
            if (words[0].equals("close")) {
                sender.close();
            } else {
                for (int count = Integer.parseInt(words[1]); count > 0; count--) {
                    sender.record(args[0], Instant.ofEpochMilli(1_704_067_200_000L), Double.parseDouble(words[2]), fields);
                }
            }
            var counts = sender.counts();
            System.out.println(counts.sent() + " " + counts.pending() + " " + counts.dropped());
        }
    }
}
