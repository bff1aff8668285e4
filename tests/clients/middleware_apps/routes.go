// Routes for docs/examples/net_http_app.go. middleware.py describes them.
package main

import (
	"fmt"
	"io"
	"net/http"
	"strconv"
	"time"
)

// addRoutes extends the main mux, and the mux that the example mounts on it.
func addRoutes(mux, admin *http.ServeMux, routed func(string, *http.ServeMux) http.Handler) {
	users := router("/users/{id}")
	users.Handle("/users/{user}/posts/", routed("", router("/users/{user}/posts/{id}")))
	mux.Handle("/users/", routed("", users))
	mux.Handle("/orders/", http.StripPrefix("/orders", routed("/orders", router("/{id}"))))
	mux.Handle("/limited/", http.TimeoutHandler(routed("", router("/limited/{id}")), time.Hour, ""))

	tenant := routed("/tenants/{tenant}", router("/items/{id}"))
	mux.HandleFunc("/tenants/{tenant}/", func(w http.ResponseWriter, r *http.Request) {
		http.StripPrefix("/tenants/"+r.PathValue("tenant"), tenant).ServeHTTP(w, r)
	})

	admin.HandleFunc("/{id}", handle)
	admin.Handle("/reports/", http.StripPrefix("/reports", routed("/admin/reports", router("/{id}"))))
}

func router(pattern string) *http.ServeMux {
	mux := http.NewServeMux()
	mux.HandleFunc(pattern, handle)
	return mux
}

func handle(w http.ResponseWriter, r *http.Request) {
	switch r.PathValue("id") {
	case "missing":
		w.WriteHeader(http.StatusNotFound)
	case "busy":
		w.WriteHeader(http.StatusServiceUnavailable)
	case "crash":
		panic("planted")
	case "broken":
		io.WriteString(w, "start")
		w.(http.Flusher).Flush()
		panic("planted")
	case "endless":
		for {
			if _, err := w.Write(make([]byte, 1<<16)); err != nil {
				panic(http.ErrAbortHandler) // As httputil.ReverseProxy does.
			}
		}
	case "large":
		w.Header().Set("Content-Length", strconv.Itoa(1<<20))
		w.Write(make([]byte, 1<<20))
		w.(http.Flusher).Flush()
		<-r.Context().Done() // The client has the whole response, and disconnects before the handler returns.
	case "wait":
		fmt.Println("waiting")
		<-r.Context().Done()
	case "upload":
		fmt.Println("waiting")
		if _, err := io.ReadAll(r.Body); err != nil {
			w.WriteHeader(http.StatusBadRequest)
		}
	default:
		io.WriteString(w, "ok")
	}
}
