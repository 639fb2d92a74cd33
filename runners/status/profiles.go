package status

import (
	"fmt"
	"net/http"
	"runtime/pprof"
	"strconv"
	"time"
)

// This file serves profiles for go tool pprof. It does not use net/http/pprof, whose import would add unprotected
// routes to the http.DefaultServeMux of every program.

const (
	defaultProfileSeconds = 30
	maxProfileSeconds     = 300
)

// serveProfile serves the named profile, or lists the profiles if name is empty.
func (h *Handler) serveProfile(w http.ResponseWriter, r *http.Request, name string) {
	profile := pprof.Lookup(name)
	switch {
	case name == "":
		names := []string{"profile"}
		for _, p := range pprof.Profiles() {
			names = append(names, p.Name())
		}
		writeJSON(w, http.StatusOK, names)
	case name == "profile":
		h.serveCPUProfile(w, r)
	case profile == nil:
		writeError(w, http.StatusNotFound, "no such profile; /debug/pprof/ lists them")
	case r.URL.Query().Has("seconds"):
		writeError(w, http.StatusBadRequest, "only the CPU profile takes seconds; fetch this profile twice, and compare with go tool pprof -diff_base")
	default:
		debug, _ := strconv.Atoi(r.URL.Query().Get("debug"))
		if w.Header().Set("Content-Type", "application/octet-stream"); debug > 0 {
			w.Header().Set("Content-Type", "text/plain; charset=utf-8")
		}
		profile.WriteTo(w, debug) // fails only if the client has disconnected
	}
}

func (h *Handler) serveCPUProfile(w http.ResponseWriter, r *http.Request) {
	seconds := defaultProfileSeconds
	if text := r.URL.Query().Get("seconds"); text != "" {
		var err error
		if seconds, err = strconv.Atoi(text); err != nil || seconds < 1 || seconds > maxProfileSeconds {
			writeError(w, http.StatusBadRequest, fmt.Sprintf("seconds must be a whole number from 1 to %d", maxProfileSeconds))
			return
		}
	}
	duration := time.Duration(seconds) * time.Second
	control := http.NewResponseController(w)
	control.SetReadDeadline(time.Time{}) // an expired deadline would cancel the request
	control.SetWriteDeadline(time.Now().Add(duration + h.poller.clock.writeTimeout))
	w.Header().Set("Content-Type", "application/octet-stream")
	if err := pprof.StartCPUProfile(w); err != nil {
		writeError(w, http.StatusConflict, "another CPU profile is in progress; try again when it has ended")
		return
	}
	defer pprof.StopCPUProfile()
	select {
	case <-time.After(duration):
	case <-r.Context().Done():
	case <-h.poller.closed.Done():
	}
}
