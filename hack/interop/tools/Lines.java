import java.io.IOException;
import java.io.UncheckedIOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.nio.file.StandardOpenOption;
import java.util.ArrayList;
import java.util.Collection;
import java.util.List;
import java.util.Map;
import org.apache.kafka.common.config.ConfigDef;
import org.apache.kafka.connect.connector.Task;
import org.apache.kafka.connect.data.Schema;
import org.apache.kafka.connect.sink.*;
import org.apache.kafka.connect.source.*;

/** Connectors of Kafka Connect that copy lines from and to the setting "file". Only the worker around them connects to a quorum. */
public class Lines {
    public static class Source extends SourceConnector {
        Map<String, String> settings;

        public void start(Map<String, String> given) { settings = given; }
        public List<Map<String, String>> taskConfigs(int most) { return List.of(settings); }
        public Class<? extends Task> taskClass() { return Reader.class; }
        public ConfigDef config() { return new ConfigDef(); }
        public String version() { return "1"; }
        public void stop() {}
    }

    public static class Sink extends SinkConnector {
        Map<String, String> settings;

        public void start(Map<String, String> given) { settings = given; }
        public List<Map<String, String>> taskConfigs(int most) { return List.of(settings); }
        public Class<? extends Task> taskClass() { return Writer.class; }
        public ConfigDef config() { return new ConfigDef(); }
        public String version() { return "1"; }
        public void stop() {}
    }

    /** Makes records without keys, as Kafka's file source does. */
    public static class Reader extends SourceTask {
        Map<String, String> settings;
        int next;

        public void start(Map<String, String> given) { settings = given; }
        public String version() { return "1"; }
        public void stop() {}

        public List<SourceRecord> poll() throws InterruptedException {
            Thread.sleep(100);
            List<SourceRecord> records = new ArrayList<>();
            try {
                for (var lines = Files.readAllLines(Path.of(settings.get("file"))); next < lines.size(); next++) {
                    records.add(new SourceRecord(Map.of(), Map.of("line", next), settings.get("topic"), Schema.STRING_SCHEMA, lines.get(next)));
                }
            } catch (IOException e) {
                throw new UncheckedIOException(e);
            }
            return records;
        }
    }

    public static class Writer extends SinkTask {
        Path file;

        public void start(Map<String, String> given) { file = Path.of(given.get("file")); }
        public String version() { return "1"; }
        public void stop() {}

        public void put(Collection<SinkRecord> records) {
            try {
                Files.write(file, records.stream().map(r -> r.key() + "=" + r.value()).toList(), StandardOpenOption.CREATE, StandardOpenOption.APPEND);
            } catch (IOException e) {
                throw new UncheckedIOException(e);
            }
        }
    }
}
