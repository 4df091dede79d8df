import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import java.util.ArrayList;
import java.util.Base64;
import java.util.List;
import java.util.Map;
import java.util.concurrent.Future;
import java.util.zip.CRC32;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.ByteArrayDeserializer;
import org.apache.kafka.common.serialization.ByteArraySerializer;

/** Writes or reads batches: Batches SERVER write FILE, or Batches SERVER read FROM END. See batches_test.go. */
public class Batches {
    static final String TOPIC = "__cluster_metadata";

    public static void main(String[] args) throws Exception {
        if (args[1].equals("write")) {
            for (String codec : List.of("none", "gzip", "snappy", "lz4", "zstd")) {
                write(args[0], codec, Files.readAllLines(Path.of(args[2])));
            }
        } else {
            read(args[0], Long.parseLong(args[2]), Long.parseLong(args[3]));
        }
    }

    static void write(String server, String codec, List<String> lines) throws Exception {
        Map<String, Object> settings = Map.of("bootstrap.servers", server, "compression.type", codec, "batch.size", 900_000, "linger.ms", 1000);
        try (var producer = new KafkaProducer<>(settings, new ByteArraySerializer(), new ByteArraySerializer())) {
            for (String line : lines) {
                List<Future<?>> results = new ArrayList<>();
                for (String value : line.split(" ")) {
                    var record = new ProducerRecord<>(TOPIC, ("Java/" + codec).getBytes(), Base64.getDecoder().decode(value));
                    record.headers().add("gr\u00f6\u00dfe", new byte[] {1});
                    results.add(producer.send(record));
                }
                producer.flush();
                for (var result : results) result.get();
            }
        }
    }

    static void read(String server, long from, long end) {
        var partition = new TopicPartition(TOPIC, 0);
        try (var consumer = new KafkaConsumer<>(Map.of("bootstrap.servers", server), new ByteArrayDeserializer(), new ByteArrayDeserializer())) {
            consumer.assign(List.of(partition));
            consumer.seek(partition, from);
            while (consumer.position(partition) < end) {
                for (var record : consumer.poll(Duration.ofSeconds(1))) {
                    var sum = new CRC32();
                    sum.update(record.key());
                    if (record.value() != null) sum.update(record.value());
                    for (var header : record.headers()) header.key(); // names are decoded on first use
                    System.out.println(record.offset() + " " + sum.getValue());
                }
            }
        }
    }
}
