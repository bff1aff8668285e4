// A net/http app that records each request in Hourmark. The package hourmark is sender.go. Run it with `go run .` in this directory.
package main

import (
	"context"
	"errors"
	"fmt"
	"log"
	"net/http"
	"os"
	"os/signal"
	"strconv"
	"strings"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/felixge/httpsnoop"
	"hourmark"
)

func main() {
	sender, err := hourmark.NewSender([]string{"http://127.0.0.1:3600"}, hourmark.Options{})
	if err != nil {
		log.Fatal(err)
	}
	defer sender.Close()

	mux, admin := http.NewServeMux(), http.NewServeMux()
	mux.HandleFunc("GET /cart/{id}", func(w http.ResponseWriter, r *http.Request) { fmt.Fprintln(w, "ok") })
	admin.HandleFunc("GET /stock/{id}", func(w http.ResponseWriter, r *http.Request) { fmt.Fprintln(w, "ok") })
	mux.Handle("/admin/", http.StripPrefix("/admin", routed("/admin", admin)))
	serve(&http.Server{Addr: ":8000", Handler: measure(sender, routed("", mux))})
}

type routeKey struct{}

func measure(sender *hourmark.Sender, next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		started := time.Now()
		var route atomic.Value // http.TimeoutHandler runs its handler in another goroutine.
		route.Store("unmatched")
		metrics := httpsnoop.Metrics{Code: http.StatusOK}
		status := http.StatusInternalServerError // Stays if the handler panics.
		defer func() {
			isComplete := w.Header().Get("Content-Length") == strconv.FormatInt(metrics.Written, 10)
			if errors.Is(r.Context().Err(), context.Canceled) && !isComplete {
				status = 499
			}
			fields := map[string]any{"method": r.Method, "route": route.Load(), "status": status}
			sender.Record("checkout", time.Now(), 1000*time.Since(started).Seconds(), fields)
		}()
		metrics.CaptureMetrics(w, func(w http.ResponseWriter) {
			next.ServeHTTP(w, r.WithContext(context.WithValue(r.Context(), routeKey{}, &route)))
		})
		status = metrics.Code
	})
}

// routed reports the pattern of mux to measure. r.Pattern is lost when a middleware, such as http.StripPrefix, copies the request.
func routed(prefix string, mux *http.ServeMux) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if route, ok := r.Context().Value(routeKey{}).(*atomic.Value); ok {
			_, pattern := mux.Handler(r)
			if _, path, isMatched := strings.Cut(pattern, "/"); isMatched {
				route.Store(prefix + "/" + path)
			} else {
				route.Store("unmatched")
			}
		}
		mux.ServeHTTP(w, r)
	})
}

// serve returns after a signal, when all handlers have finished, so that main can close the sender.
func serve(server *http.Server) {
	terminated, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	go func() {
		if err := server.ListenAndServe(); err != http.ErrServerClosed {
			log.Fatal(err)
		}
	}()
	<-terminated.Done()
	server.Shutdown(context.Background())
}
