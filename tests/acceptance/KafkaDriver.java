import java.io.BufferedReader;
import java.io.IOException;
import java.io.InputStreamReader;
import java.time.Duration;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.HashSet;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.concurrent.Future;
import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.clients.admin.NewPartitions;
import org.apache.kafka.clients.admin.NewTopic;
import org.apache.kafka.clients.admin.RecordsToDelete;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.clients.producer.RecordMetadata;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;

/**
 * Runs Kafka's own Java clients for the Kafka tests. Each line of stdin is a command with tab-separated arguments, and gets one line on
 * stdout when it is done. Any failure ends the process.
 */
public class KafkaDriver {
    /** Longer than any outage in the test, so that the outcome of every transaction is known. */
    private static final int TIMEOUT_MS = 600_000;

    private final String bootstrap;
    private final Admin admin;
    private final Map<String, KafkaProducer<String, String>> producers = new HashMap<>();
    private final Set<String> openTransactions = new HashSet<>();

    public static void main(String[] arguments) throws IOException {
        var driver = new KafkaDriver(arguments[0]);
        var input = new BufferedReader(new InputStreamReader(System.in));
        for (String line; (line = input.readLine()) != null; ) {
            try {
                var words = List.of(line.split("\t"));
                System.out.println(driver.run(words.get(0), words.get(1), words.subList(2, words.size())));
            } catch (Exception error) {
                error.printStackTrace();
                System.exit(1);
            }
        }
        System.exit(0);
    }

    private KafkaDriver(String bootstrap) {
        this.bootstrap = bootstrap;
        this.admin = Admin.create(Map.of("bootstrap.servers", bootstrap));
    }

    /** `name` is a producer for send, commit, abort and close, and otherwise a topic. */
    private String run(String command, String name, List<String> rest) throws Exception {
        switch (command) {
            case "create" -> admin.createTopics(List.of(new NewTopic(name, Integer.parseInt(rest.get(0)), (short) 1))).all().get();
            case "create-on" -> createOn(name, rest.get(0), rest.subList(1, rest.size()));
            case "delete" -> admin.deleteTopics(List.of(name)).all().get();
            case "close" -> producers.remove(name).close();
            case "add-partitions" -> admin.createPartitions(Map.of(name, NewPartitions.increaseTo(Integer.parseInt(rest.get(0))))).all().get();
            case "delete-before" -> {
                var partition = new TopicPartition(name, Integer.parseInt(rest.get(0)));
                admin.deleteRecords(Map.of(partition, RecordsToDelete.beforeOffset(Long.parseLong(rest.get(1))))).all().get();
            }
            case "count-in-sync" -> {
                var partitions = admin.describeTopics(List.of(name)).allTopicNames().get().get(name).partitions();
                return String.valueOf(partitions.stream().mapToInt(partition -> partition.isr().size()).min().orElseThrow());
            }
            case "send" -> send(name, rest.get(0), Integer.parseInt(rest.get(1)), rest.get(2), rest.subList(3, rest.size()));
            case "commit" -> endTransaction(name).commitTransaction();
            case "abort" -> endTransaction(name).abortTransaction();
            case "count-committed" -> {
                return String.valueOf(countCommitted(name));
            }
            default -> throw new IllegalArgumentException("unknown command " + command);
        }
        return "";
    }

    /** Creates a topic with one partition. The first of the comma-separated brokers leads it. Each setting is NAME=VALUE. */
    private void createOn(String topic, String brokers, List<String> settings) throws Exception {
        var replicas = List.of(brokers.split(",")).stream().map(Integer::valueOf).toList();
        var configs = new HashMap<String, String>();
        settings.stream().map(setting -> setting.split("=")).forEach(pair -> configs.put(pair[0], pair[1]));
        admin.createTopics(List.of(new NewTopic(topic, Map.of(0, replicas)).configs(configs))).all().get();
    }

    /** Spreads the values over the first partitions of a topic, and waits until all are acknowledged. */
    private void send(String name, String topic, int partitions, String key, List<String> values) throws Exception {
        var producer = producers.computeIfAbsent(name, this::createProducer);
        if (isTransactional(name) && openTransactions.add(name)) {
            producer.beginTransaction();
        }
        var acknowledgements = new ArrayList<Future<RecordMetadata>>();
        for (var value : values) {
            acknowledgements.add(producer.send(new ProducerRecord<>(topic, acknowledgements.size() % partitions, key, value)));
        }
        for (var acknowledgement : acknowledgements) {
            acknowledgement.get();
        }
    }

    private KafkaProducer<String, String> endTransaction(String name) {
        openTransactions.remove(name);
        return producers.get(name);
    }

    /** A producer's name is its codec, such as "lz4", or "transactional-" and its codec. */
    private KafkaProducer<String, String> createProducer(String name) {
        var settings = new HashMap<String, Object>(
            Map.of("bootstrap.servers", bootstrap, "max.block.ms", TIMEOUT_MS, "delivery.timeout.ms", TIMEOUT_MS));
        settings.put("compression.type", name.replace("transactional-", ""));
        // If a new partition rejects the first batch but accepts the second, the broker rejects every retry of the first as out of order.
        settings.put("max.in.flight.requests.per.connection", 1);
        if (isTransactional(name)) {
            settings.putAll(Map.of("transactional.id", name, "transaction.timeout.ms", TIMEOUT_MS));
        }
        var producer = new KafkaProducer<>(settings, new StringSerializer(), new StringSerializer());
        if (isTransactional(name)) {
            producer.initTransactions();
        }
        return producer;
    }

    private static boolean isTransactional(String name) {
        return name.startsWith("transactional-");
    }

    private long countCommitted(String topic) {
        Map<String, Object> settings = Map.of("bootstrap.servers", bootstrap, "isolation.level", "read_committed");
        try (var consumer = new KafkaConsumer<>(settings, new StringDeserializer(), new StringDeserializer())) {
            var partitions = consumer.partitionsFor(topic).stream().map(info -> new TopicPartition(topic, info.partition())).toList();
            consumer.assign(partitions);
            consumer.seekToBeginning(partitions);
            var ends = consumer.endOffsets(partitions);
            long count = 0;
            while (partitions.stream().anyMatch(partition -> consumer.position(partition) < ends.get(partition))) {
                count += consumer.poll(Duration.ofMillis(100)).count();
            }
            return count;
        }
    }
}
