import io.debezium.engine.DebeziumEngine;
import io.debezium.engine.format.Json;
import java.util.Properties;

/** Takes Debezium's properties as arguments NAME=VALUE, and prints each event as a line [KEY, VALUE]. */
public class Consumer {
    public static void main(String[] arguments) {
        var properties = new Properties();
        for (String argument : arguments) {
            String[] parts = argument.split("=", 2);
            properties.setProperty(parts[0], parts[1]);
        }
        DebeziumEngine.create(Json.class)
            .using(properties)
            .using((isSuccess, message, error) -> {
                if (error != null) error.printStackTrace();
                Runtime.getRuntime().halt(1);
            })
            .notifying(event -> System.out.println("[" + event.key() + "," + event.value() + "]"))
            .build()
            .run();
    }
}
