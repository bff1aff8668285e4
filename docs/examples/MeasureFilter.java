// A servlet filter for Spring Boot that records each request in Hourmark. Add your package line here and to HourmarkSender.java.
import jakarta.servlet.*;
import jakarta.servlet.http.*;
import java.io.IOException;
import java.time.Instant;
import java.util.*;
import org.apache.catalina.connector.ClientAbortException;
import org.springframework.core.Ordered;
import org.springframework.core.annotation.Order;
import org.springframework.stereotype.Component;
import org.springframework.web.context.request.async.AsyncRequestNotUsableException;
import org.springframework.web.filter.OncePerRequestFilter;
import org.springframework.web.servlet.*;
import org.springframework.web.util.DisconnectedClientHelper;

@Component
@Order(Ordered.HIGHEST_PRECEDENCE)
public class MeasureFilter extends OncePerRequestFilter {
    private final HourmarkSender sender = new HourmarkSender(List.of("http://127.0.0.1:3600"));

    @Override
    protected void doFilterInternal(HttpServletRequest request, HttpServletResponse response, FilterChain chain)
            throws IOException, ServletException {
        var measurement = new Measurement(request, response);
        try {
            chain.doFilter(request, response);
        } catch (Throwable error) {
            measurement.uncaught = error;
            throw error;
        } finally {
            measurement.noteRoute(); // An error page would overwrite the pattern.
            if (request.isAsyncStarted()) request.getAsyncContext().addListener(measurement);
            else measurement.record();
        }
    }

    @Override
    public void destroy() {
        sender.close();
    }

    private class Measurement implements AsyncListener {
        final long started = System.nanoTime();
        final HttpServletRequest request;
        final HttpServletResponse response;
        String route = "unmatched";
        Throwable uncaught;
        boolean hasClientLeft;
        boolean isRecorded;

        Measurement(HttpServletRequest request, HttpServletResponse response) {
            this.request = request;
            this.response = response;
        }

        void noteRoute() {
            var pattern = request.getAttribute(HandlerMapping.BEST_MATCHING_PATTERN_ATTRIBUTE);
            // The handler for static files matches every unknown path.
            if (pattern == null || (pattern.equals("/**") && response.getStatus() == 404)) return;
            route = request.getContextPath() + (request.getPathInfo() == null ? "" : request.getServletPath()) + pattern;
        }

        void record() {
            if (isRecorded) return; // After sendError, Tomcat calls onComplete twice.
            isRecorded = true;
            var error = uncaught == null ? (Throwable) request.getAttribute(DispatcherServlet.EXCEPTION_ATTRIBUTE) : uncaught;
            for (; error != null; error = error.getCause()) {
                hasClientLeft |= error instanceof ClientAbortException || error instanceof AsyncRequestNotUsableException;
            }
            int status = hasClientLeft ? 499 : uncaught == null ? response.getStatus() : 500;
            var fields = Map.of("method", request.getMethod(), "route", route, "status", status);
            sender.record("checkout", Instant.now(), (System.nanoTime() - started) / 1e6, fields);
        }

        @Override
        public void onError(AsyncEvent event) {
            uncaught = event.getThrowable();
            hasClientLeft |= DisconnectedClientHelper.isClientDisconnectedException(uncaught);
        }

        @Override public void onComplete(AsyncEvent event) { record(); }
        @Override public void onStartAsync(AsyncEvent event) { event.getAsyncContext().addListener(this); }
        @Override public void onTimeout(AsyncEvent event) {}
    }
}
