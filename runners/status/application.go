package status

import (
	"context"
	"net/http"

	"github.com/millrace/millrace/runners"
)

// serveApplicationReport serves the combined report of all workers of the job's application.
func (h *Handler) serveApplicationReport(w http.ResponseWriter, r *http.Request) {
	job := h.poller.job.Load()
	if job == nil {
		writeError(w, http.StatusServiceUnavailable, "the job is starting; try again")
		return
	}
	reporter, ok := (*job).(runners.ApplicationReporter)
	if !ok {
		writeError(w, http.StatusNotImplemented, "only the Kafka runner has an application of several workers; use /report")
		return
	}
	ctx, cancel := context.WithCancel(r.Context())
	defer cancel()
	defer context.AfterFunc(h.poller.closing, cancel)()
	report, err := reporter.ReportApplication(ctx)
	if err != nil {
		writeError(w, http.StatusServiceUnavailable, err.Error())
		return
	}
	writeJSON(w, http.StatusOK, report)
}
