// A service that exports only metrics, with the SDK's defaults, for default_sdks.py. Its argument is its port.
package main

import (
	"context"
	"fmt"
	"log"
	"net/http"
	"os"

	"go.opentelemetry.io/contrib/instrumentation/net/http/otelhttp"
	"go.opentelemetry.io/otel"
	"go.opentelemetry.io/otel/exporters/otlp/otlpmetric/otlpmetrichttp"
	"go.opentelemetry.io/otel/sdk/metric"
)

func main() {
	exporter, err := otlpmetrichttp.New(context.Background())
	if err != nil {
		log.Fatal(err)
	}
	otel.SetMeterProvider(metric.NewMeterProvider(metric.WithReader(metric.NewPeriodicReader(exporter))))

	mux := http.NewServeMux()
	mux.Handle("GET /cart/{name}", respond(http.StatusOK))
	mux.Handle("GET /cart/missing", respond(http.StatusNotFound))
	mux.Handle("POST /orders", respond(http.StatusCreated))
	mux.Handle("GET /pay", respond(http.StatusInternalServerError))
	log.Fatal(http.ListenAndServe("127.0.0.1:"+os.Args[1], otelhttp.NewHandler(mux, "shop")))
}

func respond(status int) http.HandlerFunc {
	return func(response http.ResponseWriter, _ *http.Request) {
		fmt.Println("served", status)
		response.WriteHeader(status)
	}
}
