// The shop with net/http or Gin, as the argument selects. The contract is in tests/data/spans/frameworks/README.md.
package main

import (
	"context"
	"database/sql"
	"log"
	"net/http"
	"os"
	"time"

	"github.com/XSAM/otelsql"
	"github.com/gin-gonic/gin"
	_ "github.com/go-sql-driver/mysql"
	"go.opentelemetry.io/contrib/instrumentation/github.com/gin-gonic/gin/otelgin"
	"go.opentelemetry.io/contrib/instrumentation/net/http/otelhttp"
	"go.opentelemetry.io/otel"
	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/exporters/otlp/otlptrace/otlptracehttp"
	"go.opentelemetry.io/otel/sdk/trace"
)

func main() {
	exporter, err := otlptracehttp.New(context.Background())
	if err != nil {
		log.Fatal(err)
	}
	otel.SetTracerProvider(trace.NewTracerProvider(trace.WithBatcher(exporter)))

	source := "root@tcp(127.0.0.1:" + os.Getenv("DATABASE_PORT") + ")/shop"
	attributes := append(otelsql.AttributesFromDSN(source), attribute.String("db.system.name", "mysql"))
	database, err := otelsql.Open("mysql", source, otelsql.WithAttributes(attributes...))
	if err != nil {
		log.Fatal(err)
	}
	routers := map[string]func(*sql.DB) http.Handler{"net-http": withServeMux, "gin": withGin}
	log.Fatal(http.ListenAndServe("127.0.0.1:"+os.Getenv("PORT"), routers[os.Args[1]](database)))
}

func withServeMux(database *sql.DB) http.Handler {
	mux := http.NewServeMux()
	mux.Handle("GET /items/{slug}", respond(20*time.Millisecond, http.StatusOK))
	mux.Handle("GET /slow", respond(400*time.Millisecond, http.StatusOK))
	mux.Handle("POST /orders", respond(60*time.Millisecond, http.StatusInternalServerError))
	mux.HandleFunc("GET /crash", crash)
	mux.Handle("GET /stock", stock(database))
	return otelhttp.NewHandler(mux, "shop")
}

func withGin(database *sql.DB) http.Handler {
	router := gin.Default()
	router.Use(otelgin.Middleware("shop"))
	router.GET("/items/:slug", gin.WrapF(respond(20*time.Millisecond, http.StatusOK)))
	router.GET("/slow", gin.WrapF(respond(400*time.Millisecond, http.StatusOK)))
	router.POST("/orders", gin.WrapF(respond(60*time.Millisecond, http.StatusInternalServerError)))
	router.GET("/crash", gin.WrapF(crash))
	router.GET("/stock", gin.WrapF(stock(database)))
	return router
}

func respond(sleep time.Duration, status int) http.HandlerFunc {
	return func(response http.ResponseWriter, _ *http.Request) {
		time.Sleep(sleep)
		response.WriteHeader(status)
	}
}

func crash(http.ResponseWriter, *http.Request) {
	time.Sleep(40 * time.Millisecond)
	panic("out of order")
}

func stock(database *sql.DB) http.HandlerFunc {
	return func(response http.ResponseWriter, request *http.Request) {
		row := database.QueryRowContext(request.Context(), "SELECT SLEEP(0.05) FROM stock WHERE slug = ?", "apple")
		if err := row.Scan(new(int)); err != nil {
			http.Error(response, err.Error(), http.StatusInternalServerError)
		}
	}
}
