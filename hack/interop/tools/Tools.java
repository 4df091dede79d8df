import java.io.ByteArrayOutputStream;
import java.io.OutputStream;
import java.io.PrintStream;
import java.lang.reflect.InvocationTargetException;
import java.util.Arrays;
import org.apache.kafka.common.utils.internals.Exit;

/**
 * Runs Kafka's own tools one after the other, since Java takes longer to start than they do to answer. Each argument is
 * a class below org.apache.kafka.tools and its arguments, separated by spaces. Each output ends with a line "exit CODE MILLISECONDS".
 */
public class Tools {
    static class Ended extends RuntimeException {}

    static int code;

    public static void main(String[] args) throws Exception {
        PrintStream console = System.out;
        ByteArrayOutputStream said = new ByteArrayOutputStream();
        Exit.Procedure end = (status, message) -> {
            if (code < 0) code = status;
            System.setOut(new PrintStream(OutputStream.nullOutputStream())); // some tools take this for an error of theirs
            System.setErr(System.out);
            throw new Ended();
        };
        Exit.setExitProcedure(end);
        for (String command : args) {
            String[] words = command.split(" ");
            PrintStream to = new PrintStream(said, true);
            System.setOut(to);
            System.setErr(to);
            code = -1;
            long began = System.currentTimeMillis();
            try {
                Class.forName("org.apache.kafka.tools." + words[0]).getMethod("main", String[].class)
                    .invoke(null, (Object) Arrays.copyOfRange(words, 1, words.length));
            } catch (InvocationTargetException e) {
                if (!(e.getCause() instanceof Ended)) {
                    e.getCause().printStackTrace(to);
                    code = 1;
                }
            }
            console.println(said);
            console.println("exit " + Math.max(code, 0) + " " + (System.currentTimeMillis() - began));
            said.reset();
        }
        System.exit(0);
    }
}
