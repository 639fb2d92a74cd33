package status

import (
	"net/http"

	"github.com/millrace/millrace/internal/runner/trace"
)

// This file serves sampled elements and key traces. Both contain user data, so all routes in this file require
// authorization.

// isKeySelectionRequest reports whether r chooses the key to sample or to trace, which is the only change that a client can make.
func isKeySelectionRequest(r *http.Request, route string) bool {
	return r.Method == http.MethodPost && (route == "samples" || route == "trace")
}

// crossOriginProtection prevents cross-site request forgery, in which another site uses an authorized browser to change the
// sampled or traced key.
var crossOriginProtection http.CrossOriginProtection

func (h *Handler) serveSamplesAndTraces(w http.ResponseWriter, r *http.Request, route string) {
	params := r.URL.Query()
	q := trace.Request{Trace: route == "trace", Key: params.Get("key"), Select: isKeySelectionRequest(r, route)}
	if route == "samples" {
		if q.Samples = params.Get("transform"); q.Samples == "" {
			writeError(w, http.StatusBadRequest, "name a transform, as in /samples?transform=NAME; /inspect lists them")
			return
		}
	}
	var source trace.Source
	job := h.poller.job.Load()
	if job != nil {
		source, _ = (*job).(trace.Source)
	}
	switch {
	case crossOriginProtection.Check(r) != nil:
		writeError(w, http.StatusForbidden, "a page from another origin cannot choose a key")
	case q.Trace && q.Key != "" && !q.Select:
		writeError(w, http.StatusBadRequest, "use POST to choose the key to trace, and GET without a key to read the trace")
	case source == nil && route == "inspect":
		writeJSON(w, http.StatusOK, trace.Response{})
	case source == nil:
		writeError(w, http.StatusNotFound, "only a job on the direct runner has samples and traces")
	default:
		if a, err := source.Inspect(q); err != nil {
			writeError(w, http.StatusBadRequest, err.Error())
		} else {
			writeJSON(w, http.StatusOK, a)
		}
	}
}
