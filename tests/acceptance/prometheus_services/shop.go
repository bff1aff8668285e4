// A service with Prometheus's Go client. Its arguments are the kind of its metric and its port.
//
// It responds to any path with the status in the header Status. It observes the time in the header Sleep-Ms without sleeping, so the
// test knows every value. It observes before it responds, so a scrape has all requests that were answered before it.
package main

import (
	"log"
	"net/http"
	"os"
	"strconv"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promauto"
	"github.com/prometheus/client_golang/prometheus/promhttp"
)

const name = "http_server_request_duration_seconds"

func main() {
	durations := newMetric(os.Args[1], []string{"method", "route", "code"})
	http.Handle("/metrics", promhttp.Handler())
	http.HandleFunc("/", func(response http.ResponseWriter, request *http.Request) {
		status := number(request, "Status")
		durations.WithLabelValues(request.Method, request.URL.Path, strconv.Itoa(status)).Observe(float64(number(request, "Sleep-Ms")) / 1000)
		response.WriteHeader(status)
	})
	log.Fatal(http.ListenAndServe("127.0.0.1:"+os.Args[2], nil))
}

func newMetric(kind string, labels []string) prometheus.ObserverVec {
	switch kind {
	case "native":
		return promauto.NewHistogramVec(prometheus.HistogramOpts{Name: name, NativeHistogramBucketFactor: 1.1}, labels)
	case "summary":
		return promauto.NewSummaryVec(prometheus.SummaryOpts{Name: name, Objectives: map[float64]float64{0.99: 0.001}}, labels)
	default:
		return promauto.NewHistogramVec(prometheus.HistogramOpts{Name: name}, labels)
	}
}

func number(request *http.Request, header string) int {
	value, err := strconv.Atoi(request.Header.Get(header))
	if err != nil {
		log.Fatal(err)
	}
	return value
}
