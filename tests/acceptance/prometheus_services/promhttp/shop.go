// The shop with the middleware of Prometheus's Go client. Logs each request to the file that MEASUREMENTS names. Its argument is its port.
package main

import (
	"fmt"
	"log"
	"net/http"
	"os"
	"strconv"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promauto"
	"github.com/prometheus/client_golang/prometheus/promhttp"
)

const line = `{"end_ms": %d, "route": %q, "status": %d, "duration_ms": %d}` + "\n"

func main() {
	file, err := os.Create(os.Getenv("MEASUREMENTS"))
	if err != nil {
		log.Fatal(err)
	}
	var respond http.HandlerFunc = func(response http.ResponseWriter, request *http.Request) {
		status, sleepMs := number(request, "Status"), number(request, "Sleep-Ms")
		time.Sleep(time.Duration(sleepMs) * time.Millisecond)
		fmt.Fprintf(file, line, time.Now().UnixMilli(), request.Pattern, status, sleepMs)
		response.WriteHeader(status)
	}
	durations := promauto.NewHistogramVec(prometheus.HistogramOpts{Name: "http_request_duration_seconds"}, []string{"handler", "method", "code"})
	for _, pattern := range []string{"GET /items/{slug}", "POST /orders"} {
		http.Handle(pattern, promhttp.InstrumentHandlerDuration(durations.MustCurryWith(prometheus.Labels{"handler": pattern}), respond))
	}
	http.Handle("/metrics", promhttp.Handler())
	log.Fatal(http.ListenAndServe("127.0.0.1:"+os.Args[1], nil))
}

func number(request *http.Request, header string) int {
	value, err := strconv.Atoi(request.Header.Get(header))
	if err != nil {
		log.Fatal(err)
	}
	return value
}
