import java.io.BufferedReader;
import java.io.IOException;
import java.io.InputStreamReader;
import java.nio.charset.StandardCharsets;
import java.time.Duration;
import java.util.List;
import java.util.Properties;
import java.util.function.Consumer;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.ByteArrayDeserializer;
import org.apache.kafka.common.serialization.ByteArraySerializer;

/** Kafka's Java client, with the command line that kafka_harness.py describes. */
public class Client {
    public static void main(String[] arguments) throws IOException {
        if (arguments[0].equals("version")) {
            var version = new Properties();
            version.load(KafkaProducer.class.getResourceAsStream("/kafka/kafka-version.properties"));
            System.out.println(version.get("version"));
            return;
        }
        var settings = new Properties();
        settings.put("bootstrap.servers", arguments[1]);
        for (var setting : List.of(arguments).subList(3, arguments.length)) {
            var pair = setting.split("=", 2);
            settings.put(pair[0], pair[1]);
        }
        try {
            switch (arguments[0]) {
                case "produce" -> produce(settings, arguments[2], Client::fail);
                case "offer" -> produce(settings, arguments[2], System.out::println);
                default -> consume(settings, arguments[2], arguments[0].equals("subscribe"));
            }
        } catch (RuntimeException error) {
            fail(error);
        }
    }

    static void produce(Properties settings, String topic, Consumer<Exception> onError) throws IOException {
        // This character set keeps every byte of a binary value.
        var input = new BufferedReader(new InputStreamReader(System.in, StandardCharsets.ISO_8859_1));
        try (var producer = new KafkaProducer<>(settings, new ByteArraySerializer(), new ByteArraySerializer())) {
            if (settings.containsKey("transactional.id")) {
                producer.initTransactions();
            }
            for (String line; (line = input.readLine()) != null; ) {
                producer.send(new ProducerRecord<>(topic, line.getBytes(StandardCharsets.ISO_8859_1)), (metadata, error) -> {
                    if (error != null) {
                        onError.accept(error);
                    }
                });
            }
            producer.flush();
        }
    }

    static void consume(Properties settings, String topic, boolean isInGroup) {
        var consumer = new KafkaConsumer<>(settings, new ByteArrayDeserializer(), new ByteArrayDeserializer());
        if (isInGroup) {
            consumer.subscribe(List.of(topic));
        } else {
            consumer.assign(List.of(new TopicPartition(topic, 0)));
        }
        while (true) {
            consumer.poll(Duration.ofSeconds(1));
        }
    }

    static void fail(Exception error) {
        System.err.println("error: " + error + (error.getCause() == null ? "" : ": " + error.getCause()));
        Runtime.getRuntime().halt(1);
    }
}
