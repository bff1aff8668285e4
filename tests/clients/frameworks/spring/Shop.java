package shop;

import org.springframework.boot.SpringApplication;
import org.springframework.boot.autoconfigure.SpringBootApplication;
import org.springframework.http.ResponseEntity;
import org.springframework.jdbc.core.JdbcTemplate;
import org.springframework.web.bind.annotation.GetMapping;
import org.springframework.web.bind.annotation.PostMapping;
import org.springframework.web.bind.annotation.RestController;

/** The shop with Spring Boot. The contract is in tests/data/spans/frameworks/README.md. */
@SpringBootApplication
@RestController
public class Shop {
    private final JdbcTemplate database;

    Shop(JdbcTemplate database) {
        this.database = database;
    }

    public static void main(String[] arguments) {
        SpringApplication.run(Shop.class, arguments);
    }

    @GetMapping("/items/{slug}")
    void item() throws InterruptedException {
        Thread.sleep(20);
    }

    @GetMapping("/slow")
    void slow() throws InterruptedException {
        Thread.sleep(400);
    }

    @PostMapping("/orders")
    ResponseEntity<Void> order() throws InterruptedException {
        Thread.sleep(60);
        return ResponseEntity.internalServerError().build();
    }

    @GetMapping("/crash")
    void crash() throws InterruptedException {
        Thread.sleep(40);
        throw new IllegalStateException("out of order");
    }

    @GetMapping("/stock")
    void stock() {
        database.queryForObject("SELECT SLEEP(0.05) FROM stock WHERE slug = ?", Integer.class, "apple");
    }
}
