package shop;

import jakarta.servlet.http.HttpServletRequest;
import jakarta.servlet.http.HttpServletResponse;
import java.io.IOException;
import java.io.OutputStream;
import java.util.concurrent.Callable;
import org.springframework.boot.SpringApplication;
import org.springframework.boot.autoconfigure.EnableAutoConfiguration;
import org.springframework.boot.web.servlet.ServletRegistrationBean;
import org.springframework.context.annotation.Bean;
import org.springframework.context.annotation.Import;
import org.springframework.http.HttpStatus;
import org.springframework.web.bind.annotation.PathVariable;
import org.springframework.web.bind.annotation.RequestMapping;
import org.springframework.web.bind.annotation.RestController;
import org.springframework.web.context.support.AnnotationConfigWebApplicationContext;
import org.springframework.web.server.ResponseStatusException;
import org.springframework.web.servlet.DispatcherServlet;
import org.springframework.web.servlet.config.annotation.DelegatingWebMvcConfiguration;
import org.springframework.web.servlet.function.RequestPredicates;
import org.springframework.web.servlet.function.RouterFunction;
import org.springframework.web.servlet.function.RouterFunctions;
import org.springframework.web.servlet.function.ServerResponse;

/** Routes for docs/examples/MeasureFilter.java. middleware.py describes them. */
@EnableAutoConfiguration
@Import({MeasureFilter.class, Shop.Users.class, Shop.Orders.class})
public class Shop {
    public static void main(String[] args) {
        SpringApplication.run(Shop.class, args);
    }

    @Bean
    ServletRegistrationBean<DispatcherServlet> admin() {
        var context = new AnnotationConfigWebApplicationContext();
        context.register(DelegatingWebMvcConfiguration.class, Admin.class);
        return new ServletRegistrationBean<>(new DispatcherServlet(context), "/admin/*");
    }

    @Bean
    RouterFunction<ServerResponse> tenants() {
        var items = RouterFunctions.route(
                RequestPredicates.path("/items/{id}"),
                request -> ServerResponse.ok().build((servletRequest, response) -> {
                    handle(request.pathVariable("id"), servletRequest, response);
                    return null;
                }));
        return RouterFunctions.route().path("/tenants/{tenant}", () -> items).build();
    }

    @RestController
    @RequestMapping({"/cart", "/users", "/users/{user}/posts"})
    static class Users {
        @RequestMapping("/{id}")
        void get(@PathVariable String id, HttpServletRequest request, HttpServletResponse response) throws IOException {
            handle(id, request, response);
        }
    }

    @RestController
    static class Orders {
        @RequestMapping("/orders/{id}")
        Callable<Void> get(@PathVariable String id, HttpServletRequest request, HttpServletResponse response) {
            return () -> {
                handle(id, request, response);
                return null;
            };
        }
    }

    @RestController
    static class Admin {
        @RequestMapping({"/{id}", "/reports/{id}"})
        void get(@PathVariable String id, HttpServletRequest request, HttpServletResponse response) throws IOException {
            handle(id, request, response);
        }
    }

    static void handle(String id, HttpServletRequest request, HttpServletResponse response) throws IOException {
        switch (id) {
            case "missing" -> throw new ResponseStatusException(HttpStatus.NOT_FOUND);
            case "busy" -> response.setStatus(503);
            case "crash" -> throw new IllegalStateException("planted");
            case "broken" -> {
                response.getOutputStream().print("start");
                response.flushBuffer();
                throw new IllegalStateException("planted");
            }
            case "endless" -> {
                while (true) response.getOutputStream().write(new byte[1 << 16]);
            }
            case "large" -> {
                response.setContentLength(1 << 20);
                response.getOutputStream().write(new byte[1 << 20]);
            }
            case "wait" -> {
                System.out.println("waiting");
                System.in.read();
            }
            case "upload" -> {
                System.out.println("waiting");
                request.getInputStream().transferTo(OutputStream.nullOutputStream());
            }
            default -> response.getOutputStream().print("ok");
        }
    }
}
