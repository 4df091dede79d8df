import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.Properties;
import java.util.TreeSet;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.Future;
import org.apache.kafka.clients.consumer.CommitFailedException;
import org.apache.kafka.clients.consumer.ConsumerRecord;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.clients.producer.RecordMetadata;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.errors.RebalanceInProgressException;
import org.apache.kafka.common.serialization.ByteArrayDeserializer;

/** Plays a scenario with Kafka's own client: Client classic|consumer SERVERS TOPIC SCENARIO [GROUP]. See clients_test.go. */
public class Client {
    static KafkaProducer<byte[], byte[]> producer;
    static String topic;
    static volatile boolean stop;
    static final TreeSet<String> outcomes = new TreeSet<>();

    static void send(int messages, int size) throws InterruptedException {
        List<Future<RecordMetadata>> sent = new ArrayList<>();
        for (int i = 0; i < messages; i++) sent.add(producer.send(new ProducerRecord<>(topic, "k".getBytes(), new byte[size])));
        for (Future<RecordMetadata> f : sent) {
            try {
                f.get();
                outcomes.add("ok");
            } catch (ExecutionException e) {
                outcomes.add(e.getCause().getClass().getSimpleName());
            }
        }
    }

    public static void main(String[] args) throws InterruptedException {
        Properties p = new Properties();
        p.put("bootstrap.servers", args[1]);
        topic = args[2];
        if (System.getenv("LOGIN_USER") != null) {
            p.put("security.protocol", "SASL_SSL");
            p.put("ssl.enabled.protocols", System.getenv("LOGIN_TLS"));
            p.put("ssl.truststore.type", "PEM");
            p.put("ssl.truststore.location", System.getenv("LOGIN_CA"));
            p.put("sasl.mechanism", "SCRAM-SHA-512");
            p.put("sasl.jaas.config", "org.apache.kafka.common.security.scram.ScramLoginModule required username='%s' password='%s';"
                .formatted(System.getenv("LOGIN_USER"), System.getenv("LOGIN_PASSWORD")));
        }
        for (String setting : System.getenv().getOrDefault("CLIENT_SETTINGS", "").split(" ")) {
            if (!setting.isEmpty()) p.put(setting.split("=")[0], setting.split("=")[1]);
        }
        if (args[3].equals("read")) {
            read(p);
        } else if (args[3].equals("audit")) {
            Audit.serve(p, args[0], topic);
        } else if (args[3].equals("load")) {
            for (int i = 5; i < args.length; i++) load(p, Long.parseLong(args[i]), Long.parseLong(args[4]));
        } else if (args[3].equals("member")) {
            p.put("group.protocol", args[0]);
            p.put("group.id", args[4]);
            member(p);
        } else {
            produce(p, args[3]);
        }
    }

    static void read(Properties p) {
        var consumer = new KafkaConsumer<>(p, new ByteArrayDeserializer(), new ByteArrayDeserializer());
        consumer.assign(List.of(new TopicPartition(topic, 0)));
        while (true) {
            for (var r : consumer.poll(Duration.ofSeconds(1))) {
                System.out.println("record " + r.offset());
            }
        }
    }

    static void load(Properties p, long from, long last) {
        var consumer = new KafkaConsumer<>(p, new ByteArrayDeserializer(), new ByteArrayDeserializer());
        var partition = new TopicPartition(topic, 0);
        consumer.assign(List.of(partition));
        consumer.seek(partition, from);
        while (true) {
            for (var r : consumer.poll(Duration.ofSeconds(1))) {
                System.out.println(from + " " + r.offset() + " " + new String(r.key()) + " " + r.serializedValueSize());
                if (r.offset() == last) return;
            }
        }
    }

    static void member(Properties p) {
        p.put("auto.offset.reset", "earliest");
        p.put("key.deserializer", "org.apache.kafka.common.serialization.ByteArrayDeserializer");
        p.put("value.deserializer", "org.apache.kafka.common.serialization.ByteArrayDeserializer");
        Thread main = Thread.currentThread();
        Runtime.getRuntime().addShutdownHook(new Thread(() -> {
            stop = true;
            try {
                main.join();
            } catch (InterruptedException e) {
                Thread.currentThread().interrupt();
            }
        }));
        KafkaConsumer<byte[], byte[]> consumer = new KafkaConsumer<>(p);
        consumer.subscribe(List.of(topic));
        while (!stop) {
            int records = 0;
            for (ConsumerRecord<byte[], byte[]> r : consumer.poll(Duration.ofMillis(100))) {
                System.out.println("record " + r.offset());
                records++;
            }
            if (records > 0) {
                try {
                    consumer.commitSync();
                } catch (CommitFailedException | RebalanceInProgressException e) {
                    System.out.println("not committed: " + e.getMessage());
                }
            }
        }
        long began = System.currentTimeMillis();
        consumer.close();
        System.out.println("closed " + (System.currentTimeMillis() - began));
    }

    static void produce(Properties p, String scenario) throws InterruptedException {
        p.put("max.request.size", "" + (30 << 20));
        p.put("key.serializer", "org.apache.kafka.common.serialization.ByteArraySerializer");
        p.put("value.serializer", "org.apache.kafka.common.serialization.ByteArraySerializer");
        producer = new KafkaProducer<>(p);
        switch (scenario) {
            case "one":
                send(1, 1);
                break;
            case "idle":
                send(1, 1);
                Thread.sleep(3000);
                send(1, 1);
                send(1, 1);
                break;
            case "busy":
                send(100, 1);
                break;
            case "large":
                send(1, 9 << 20);
                break;
            case "write":
                while (true) {
                    send(1, 1);
                    System.out.println(outcomes.pollFirst());
                    Thread.sleep(200);
                }
            default:
                throw new IllegalArgumentException(scenario);
        }
        System.out.println(String.join(" ", outcomes));
        System.exit(0);
    }
}
