package s3_test

import (
	"io"
	"log"
	"maps"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"testing"
)

// A fault handles a request in place of the server.
type fault func(w http.ResponseWriter, r *http.Request, server http.Handler)

// startFaultProxy starts a proxy for the server, and returns its address. The proxy injects the fault that choose returns for a
// request, or forwards the request if choose returns nil. Google Cloud Storage URLs cannot specify an address, so all
// Google Cloud Storage buckets that the test opens afterward use the proxy.
func startFaultProxy(t *testing.T, choose func(*http.Request) fault) string {
	server := &httputil.ReverseProxy{
		Rewrite: func(r *httputil.ProxyRequest) {
			r.SetURL(&url.URL{Scheme: "http", Host: address})
			r.Out.Host = r.In.Host // S3 request signatures cover the Host header
		},
		ErrorLog: log.New(io.Discard, "", 0), // suppress errors about canceled requests
	}
	proxy := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if inject := choose(r); inject != nil {
			inject(w, r, server)
		} else {
			server.ServeHTTP(w, r)
		}
	}))
	t.Cleanup(proxy.Close)
	t.Setenv("STORAGE_EMULATOR_HOST", proxy.Listener.Addr().String())
	return proxy.Listener.Addr().String()
}

var transientFaults = []struct {
	name   string
	inject fault
}{
	{"throttling", throttle},
	{"500", respond(http.StatusInternalServerError, "InternalError")},
	{"503", respond(http.StatusServiceUnavailable, "ServiceUnavailable")},
	{"lost request", loseRequest},
	{"lost response", loseResponse},
	{"truncated response", truncateResponse},
}

func respond(status int, code string) fault {
	return func(w http.ResponseWriter, r *http.Request, _ http.Handler) {
		io.Copy(io.Discard, r.Body)
		tested.writeError(w, status, code)
	}
}

func throttle(w http.ResponseWriter, r *http.Request, server http.Handler) {
	respond(tested.throttleStatus, tested.throttleCode)(w, r, server)
}

func loseRequest(http.ResponseWriter, *http.Request, http.Handler) { panic(http.ErrAbortHandler) }

// loseResponse cuts the connection after the server has executed the request.
func loseResponse(_ http.ResponseWriter, r *http.Request, server http.Handler) {
	server.ServeHTTP(httptest.NewRecorder(), r)
	panic(http.ErrAbortHandler)
}

// truncateResponse cuts the connection in the middle of the response body.
func truncateResponse(w http.ResponseWriter, r *http.Request, server http.Handler) {
	response := httptest.NewRecorder()
	server.ServeHTTP(response, r)
	if body := response.Body.Bytes(); len(body) > 0 {
		maps.Copy(w.Header(), response.Header())
		w.WriteHeader(response.Code)
		w.Write(body[:len(body)/2])
		w.(http.Flusher).Flush()
	}
	panic(http.ErrAbortHandler)
}

// isDownload reports whether r reads a range of an object.
func isDownload(r *http.Request) bool {
	return r.Header.Get("Range") != "" || r.Header.Get("X-Ms-Range") != ""
}
