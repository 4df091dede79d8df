import java.io.File;
import java.time.Duration;
import java.util.List;
import java.util.Map;
import java.util.Properties;
import java.util.Scanner;
import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.locks.LockSupport;
import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.clients.admin.OffsetSpec;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;

/** One client of the scenario "audit", which audit_clients_test.go describes. */
record Audit(Properties settings, String topic, String role, String id, long intervalMs, long phaseMs) implements Runnable {
    static final long WORK_MS = 10;
    static final Set<String> closed = ConcurrentHashMap.newKeySet();

    static void serve(Properties common, String protocol, String topic) {
        for (var commands = new Scanner(System.in); commands.hasNextLine(); ) {
            String[] fields = commands.nextLine().split(",", -1);
            String role = fields[0], id = fields[1], group = fields[2], rack = fields[3];
            if (role.equals("close")) {
                closed.add(id);
                continue;
            }

            var settings = (Properties) common.clone();
            settings.put("client.rack", rack);
            if (!role.equals("resume")) settings.put("auto.offset.reset", "earliest");
            if (!group.isEmpty()) {
                settings.put("group.id", group);
                settings.put("group.protocol", protocol);
            }
            new Thread(new Audit(settings, topic, role, id, 1000 * Long.parseLong(fields[4]), Long.parseLong(fields[5]))).start();
        }
    }

    @Override
    public void run() {
        while (!closed.contains(id)) {
            try {
                if (role.equals("write")) write();
                else if (role.equals("monitor")) monitor();
                else read();
            } catch (Exception e) {
                System.out.println(id + " failed " + e);
                LockSupport.parkNanos(Duration.ofSeconds(1).toNanos());
            }
        }
    }

    void write() throws InterruptedException {
        try (var producer = new KafkaProducer<>(settings, new StringSerializer(), new StringSerializer())) {
            while (true) {
                sleepUntilDue();
                waitWhileExists("CLIENT_IDLE");

                String key = id + "/" + System.currentTimeMillis();
                try {
                    producer.send(new ProducerRecord<>(topic, key, key)).get();
                    System.out.println(id + " wrote " + key);
                } catch (ExecutionException e) {
                    System.out.println(id + " error " + e);
                }
            }
        }
    }

    void monitor() throws InterruptedException {
        String group = settings.getProperty("group.id");
        var partition = new TopicPartition(topic, 0);
        try (var admin = Admin.create(settings)) {
            while (true) {
                sleepUntilDue();
                long beganMs = System.currentTimeMillis();
                try {
                    var committed = admin.listConsumerGroupOffsets(group).partitionsToOffsetAndMetadata().get().get(partition);
                    admin.describeConsumerGroups(List.of(group)).all().get();
                    var end = admin.listOffsets(Map.of(partition, OffsetSpec.latest())).partitionResult(partition).get();
                    System.out.println(id + " offsets " + beganMs + " " + committed.offset() + " " + end.offset());
                } catch (ExecutionException e) {
                    System.out.println(id + " error " + e);
                }
            }
        }
    }

    void sleepUntilDue() throws InterruptedException {
        Thread.sleep(intervalMs - (System.currentTimeMillis() - phaseMs) % intervalMs);
    }

    void read() throws InterruptedException {
        boolean inGroup = settings.containsKey("group.id");
        try (var consumer = new KafkaConsumer<>(settings, new StringDeserializer(), new StringDeserializer())) {
            if (inGroup) consumer.subscribe(List.of(topic));
            else consumer.assign(List.of(new TopicPartition(topic, 0)));

            while (!closed.contains(id)) {
                for (var r : consumer.poll(Duration.ofSeconds(1))) {
                    System.out.println(id + " record " + r.key() + " " + r.offset());
                    if (role.equals("resume") && exists("CLIENT_SLOW")) Thread.sleep(WORK_MS);
                }
                if (!inGroup) waitWhileExists("CLIENT_PAUSE");
            }
        }
    }

    static boolean exists(String variable) {
        return new File(System.getenv(variable)).exists();
    }

    static void waitWhileExists(String variable) throws InterruptedException {
        while (exists(variable)) Thread.sleep(200);
    }
}
