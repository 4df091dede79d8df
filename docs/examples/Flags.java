// Keeps a map of the current values, and increments a counter by conditional writes. See ../table.md.
//
//   BOOTSTRAP=127.0.0.1:9092 java -cp 'kafka/libs/*' Flags.java [TIMES]
//
// With TLS, set USER_DIR to the directory of a user, such as its mounted Secret.

import static java.nio.charset.StandardCharsets.UTF_8;

import java.io.FileReader;
import java.time.Duration;
import java.time.Instant;
import java.util.List;
import java.util.Map;
import java.util.Properties;
import java.util.TreeMap;
import java.util.concurrent.ExecutionException;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.errors.PolicyViolationException;
import org.apache.kafka.common.errors.TimeoutException;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;

public class Flags implements AutoCloseable {
    static final TopicPartition LOG = new TopicPartition("__cluster_metadata", 0);

    final Map<String, String> values = new TreeMap<>();
    final KafkaConsumer<String, String> consumer;
    final KafkaProducer<String, String> producer;

    Flags(Properties settings) {
        producer = new KafkaProducer<>(settings, new StringSerializer(), new StringSerializer());
        consumer = new KafkaConsumer<>(settings, new StringDeserializer(), new StringDeserializer());
        consumer.assign(List.of(LOG));
        consumer.seekToBeginning(List.of(LOG));
    }

    /** Reads all that is committed now, and returns the position that the map reflects. */
    long sync() {
        long end = consumer.endOffsets(List.of(LOG)).get(LOG);
        var deadline = Instant.now().plusSeconds(60);
        // Compare the position, not a record's offset: the last records may have been compacted away.
        while (consumer.position(LOG) < end) {
            if (Instant.now().isAfter(deadline)) throw new TimeoutException("could not read up to offset " + end);
            for (var record : consumer.poll(Duration.ofMillis(100))) {
                if (record.value() == null) values.remove(record.key()); // a tombstone
                else values.put(record.key(), record.value());
            }
            // A compaction during the read can move a key past the end, but not past the high watermark of the last fetch.
            var lag = consumer.currentLag(LOG);
            if (lag.isPresent()) end = Math.max(end, consumer.position(LOG) + lag.getAsLong());
        }
        return consumer.position(LOG);
    }

    /** Returns false if the key may have changed since the position. After an exception the outcome is unknown. */
    boolean putIfUnchanged(String key, String value, long position) throws ExecutionException, InterruptedException {
        var record = new ProducerRecord<>(LOG.topic(), LOG.partition(), key, value);
        record.headers().add("quorum-if-unchanged-since", Long.toString(position).getBytes(UTF_8));
        try {
            producer.send(record).get();
            return true;
        } catch (ExecutionException e) {
            if (e.getCause() instanceof PolicyViolationException) return false;
            throw e;
        }
    }

    void increment(String key) throws ExecutionException, InterruptedException {
        while (true) {
            long position = sync();
            long next = Long.parseLong(values.getOrDefault(key, "0")) + 1;
            if (putIfUnchanged(key, Long.toString(next), position)) return;
        }
    }

    @Override
    public void close() {
        producer.close();
        consumer.close();
    }

    public static void main(String[] args) throws Exception {
        var settings = new Properties();
        if (System.getenv("USER_DIR") != null) {
            try (var file = new FileReader(System.getenv("USER_DIR") + "/client.properties")) { settings.load(file); }
        }
        settings.put("bootstrap.servers", System.getenv("BOOTSTRAP"));
        settings.put("request.timeout.ms", "2000"); // to leave a silent leader quickly: see ../clients.md
        settings.put("socket.connection.setup.timeout.ms", "1000");
        try (var flags = new Flags(settings)) {
            for (int i = args.length > 0 ? Integer.parseInt(args[0]) : 1; i > 0; i--) flags.increment("counter");
            flags.sync();
            flags.values.forEach((key, value) -> System.out.println(key + "=" + value));
        }
    }
}
