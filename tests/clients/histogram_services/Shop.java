package shop;

import io.micrometer.core.instrument.Clock;
import io.micrometer.core.instrument.Meter;
import io.micrometer.core.instrument.MeterRegistry;
import io.micrometer.core.instrument.Timer;
import io.micrometer.core.instrument.cumulative.CumulativeTimer;
import io.micrometer.core.instrument.distribution.DistributionStatisticConfig;
import io.micrometer.core.instrument.distribution.pause.PauseDetector;
import io.micrometer.core.instrument.simple.SimpleMeterRegistry;
import java.io.FileNotFoundException;
import java.io.PrintStream;
import java.util.concurrent.TimeUnit;
import org.springframework.boot.SpringApplication;
import org.springframework.boot.autoconfigure.SpringBootApplication;
import org.springframework.context.annotation.Bean;
import org.springframework.http.ResponseEntity;
import org.springframework.web.bind.annotation.RequestHeader;
import org.springframework.web.bind.annotation.RequestMapping;
import org.springframework.web.bind.annotation.RestController;
import org.springframework.web.servlet.function.RouterFunction;
import org.springframework.web.servlet.function.RouterFunctions;
import org.springframework.web.servlet.function.ServerResponse;

/** The shop with Spring Boot. Writes each value that Micrometer records to the file that MEASUREMENTS names. */
@SpringBootApplication
@RestController
public class Shop {
    public static void main(String[] arguments) {
        SpringApplication.run(Shop.class, arguments);
    }

    @RequestMapping({"/items/{slug}", "/orders"})
    ResponseEntity<Void> respond(@RequestHeader("Sleep-Ms") long sleepMs, @RequestHeader("Status") int status) throws InterruptedException {
        Thread.sleep(sleepMs);
        return ResponseEntity.status(status).build();
    }

    /** More routes than Spring records by default. */
    @Bean
    RouterFunction<ServerResponse> reports() {
        RouterFunctions.Builder routes = RouterFunctions.route();
        for (int number = 0; number < 150; number++) {
            routes.GET("/reports/r" + number, request -> ServerResponse.status(Integer.parseInt(request.headers().firstHeader("Status"))).build());
        }
        return routes.build();
    }

    /** Micrometer gives each value to all registries, so this one sees the same values as the exporter. */
    @Bean
    MeterRegistry measurements() throws FileNotFoundException {
        PrintStream file = new PrintStream(System.getenv("MEASUREMENTS"));
        return new SimpleMeterRegistry() {
            @Override
            protected Timer newTimer(Meter.Id id, DistributionStatisticConfig config, PauseDetector detector) {
                return new CumulativeTimer(id, Clock.SYSTEM, config, detector, TimeUnit.SECONDS) {
                    @Override
                    protected void recordNonNegative(long amount, TimeUnit unit) {
                        if (id.getName().equals("http.server.requests")) {
                            String route = id.getTag("method") + " " + id.getTag("uri");
                            String line = "{\"end_ms\": %s, \"route\": \"%s\", \"status\": %s, \"duration_ms\": %s}"
                                .formatted(System.currentTimeMillis(), route, id.getTag("status"), unit.toNanos(amount) / 1e6);
                            file.println(line);
                        }
                    }
                };
            }
        };
    }
}
