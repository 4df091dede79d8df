import java.io.FileReader;
import java.util.ArrayList;
import java.util.List;
import java.util.Properties;
import java.util.TreeSet;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.Future;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.clients.producer.RecordMetadata;
import org.apache.kafka.common.serialization.StringSerializer;

/** Writes as a user with a write prefix: Prefix.java PROPERTIES SERVERS. See access_test.go. */
public class Prefix {
    public static void main(String[] args) throws Exception {
        Properties p = new Properties();
        p.load(new FileReader(args[0]));
        p.put("bootstrap.servers", args[1]);
        p.put("linger.ms", "30000"); // flush ends each batch
        for (String codec : List.of("none", "gzip", "snappy", "lz4", "zstd")) {
            p.put("compression.type", codec);
            try (var producer = new KafkaProducer<>(p, new StringSerializer(), new StringSerializer())) {
                System.out.println(String.join(" ", codec, send(producer, "team,a/rejected", "other"),
                    send(producer, "team,a/rejected", null), send(producer, "team,a/Java-" + codec)));
            }
        }
    }

    /** Sends one batch, and returns the distinct outcomes of its records. */
    static String send(KafkaProducer<String, String> producer, String... keys) throws InterruptedException {
        List<Future<RecordMetadata>> sent = new ArrayList<>();
        for (String key : keys) sent.add(producer.send(new ProducerRecord<>("__cluster_metadata", 0, key, "v".repeat(1000))));
        producer.flush();
        var outcomes = new TreeSet<String>();
        for (var f : sent) {
            try {
                f.get();
                outcomes.add("ok");
            } catch (ExecutionException e) {
                outcomes.add(e.getCause().getClass().getSimpleName());
            }
        }
        return String.join(",", outcomes);
    }
}
