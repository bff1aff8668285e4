import com.sun.net.httpserver.HttpExchange;
import com.sun.net.httpserver.HttpServer;
import java.io.IOException;
import java.net.InetSocketAddress;

/** A service without any instrumentation, for opentelemetry_sdks.py. Its argument is its port. */
public class Service {
    public static void main(String[] arguments) throws IOException {
        HttpServer server = HttpServer.create(new InetSocketAddress("127.0.0.1", Integer.parseInt(arguments[0])), 0);
        server.createContext("/cart", exchange -> respond(exchange, exchange.getRequestURI().getPath().endsWith("/missing") ? 404 : 200));
        server.createContext("/orders", exchange -> respond(exchange, 201));
        server.createContext("/pay", exchange -> respond(exchange, 500));
        server.createContext("/", exchange -> respond(exchange, 404));
        server.start();
    }

    private static void respond(HttpExchange exchange, int status) throws IOException {
        System.out.println("served " + status);
        exchange.sendResponseHeaders(status, -1);
        exchange.close();
    }
}
