package status

import (
	"embed"
	"encoding/json"
	"fmt"
	"net/http"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/millrace/millrace/runners"
	"github.com/millrace/millrace/runners/metrics"
)

// A Handler serves the routes of one job. All URLs in its pages are relative, so it may be mounted under a prefix, with
// [http.StripPrefix].
type Handler struct {
	access  Access
	poller  *reportPoller
	metrics http.Handler
}

// NewHandler returns a handler to mount in your own server. It polls the job's report every second until Close.
//
// The only field of access.TLS that it uses is ClientCAs. Your server must request and verify client certificates.
//
// Errors have a JSON body such as {"error":"..."}. The status is 400 for an invalid parameter, 404 for a missing
// table or row, and 501 if the runner does not support queries. A 503 means that the job is starting, slow to
// respond or at its request limit, so retry the request. Use /tables/NAME?key=KEY for the empty key, and for keys
// that proxies may rewrite, such as "..".
//
// Routes accept only GET, except for the two that choose a key. These routes need sampling or tracing:
//
//	GET  /inspect                         the sampled transforms, and whether tracing is enabled
//	GET  /samples?transform=NAME          recent samples; add &key=KEY for those of the chosen key
//	POST /samples?transform=NAME&key=KEY  chooses the key to sample
//	GET  /trace                           the trace
//	POST /trace?key=KEY                   chooses the key to trace; an empty key stops tracing
func NewHandler(job runners.Job, access Access) (*Handler, error) {
	if err := access.checkToken(); err != nil {
		return nil, err
	}
	h := newHandler(access, systemClock)
	h.poller.start(job)
	return h, nil
}

func newHandler(access Access, c clock) *Handler {
	w := newReportPoller(c)
	return &Handler{access: access, poller: w, metrics: metrics.Handler(w.report)}
}

// Close ends the event streams and stops polling. Call it before [http.Server.Shutdown], which would otherwise wait
// for the streams.
func (h *Handler) Close() { h.poller.close() }

// contentSecurityPolicy is sent with every response. It allows no inline content except style attributes, with which the
// page positions the boxes of the pipeline graph.
const contentSecurityPolicy = "default-src 'none'; script-src 'self'; style-src 'self'; style-src-attr 'unsafe-inline'; connect-src 'self'; " +
	"img-src data:; base-uri 'none'; form-action 'none'; frame-ancestors 'none'"

// ServeHTTP implements [http.Handler].
func (h *Handler) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	w.Header().Set("Content-Security-Policy", contentSecurityPolicy)
	w.Header().Set("X-Content-Type-Options", "nosniff")
	w.Header().Set("Cache-Control", "no-store")
	w.Header().Set("Referrer-Policy", "no-referrer")
	// Route by hand, because a ServeMux would clean the path and thereby alter table keys such as "a//b" or "..".
	route := r.URL.RawPath
	if route == "" {
		route = r.URL.EscapedPath()
	}
	route = strings.TrimPrefix(route, "/")
	switch {
	case r.Method != http.MethodGet && !isKeySelectionRequest(r, route):
		w.Header().Set("Allow", http.MethodGet)
		writeError(w, http.StatusMethodNotAllowed, "this server is read-only; use GET")
	case route == "healthz":
		h.serveHealth(w, unhealthyReason)
	case route == "readyz":
		h.serveHealth(w, unreadyReason)
	case route == "metrics":
		h.metrics.ServeHTTP(w, r)
	case h.access.authorize(w, r):
		h.serveAuthorizedRoutes(w, r, route)
	}
}

func (h *Handler) serveAuthorizedRoutes(w http.ResponseWriter, r *http.Request, route string) {
	switch dir, rest, nested := strings.Cut(route, "/"); {
	case route == "":
		serveEmbeddedFile(w, "status.html", "")
	case route == "events":
		h.serveEvents(w, r)
	case route == "report":
		writeJSON(w, http.StatusOK, h.poller.report())
	case route == "application":
		h.serveApplicationReport(w, r)
	case route == "inspect", route == "samples", route == "trace":
		h.serveSamplesAndTraces(w, r, route)
	case route == "tables":
		h.serveTableList(w, r)
	case dir == "tables" && rest != "":
		h.serveTable(w, r, rest)
	case strings.HasPrefix(route, "debug/pprof/"):
		h.serveProfile(w, r, strings.TrimPrefix(route, "debug/pprof/"))
	case dir == "page" && nested && path.Ext(rest) != ".html":
		serveEmbeddedFile(w, rest, "")
	default:
		writeNotFound(w)
	}
}

func writeNotFound(w http.ResponseWriter) {
	writeError(w, http.StatusNotFound, "no such route; valid routes are /, /events, /report, /application, /metrics, /healthz, /readyz, /debug/pprof/, /inspect, /samples, /trace, /tables, /tables/NAME and /tables/NAME/KEY")
}

//go:embed page
var statusPageFiles embed.FS

// contentTypes is used instead of the system's MIME table, which may map scripts to plain text. Browsers would refuse
// to run such scripts, because responses carry the nosniff header.
var contentTypes = map[string]string{".html": "text/html", ".css": "text/css", ".js": "text/javascript"}

// serveEmbeddedFile serves an embedded file. For an HTML file, the root argument is the relative path from the file's
// URL to the handler's base URL.
func serveEmbeddedFile(w http.ResponseWriter, name, root string) {
	content, err := statusPageFiles.ReadFile("page/" + name)
	if err != nil {
		writeNotFound(w)
		return
	}
	if root != "" {
		content = []byte(strings.ReplaceAll(string(content), `="page/`, `="`+root+"page/"))
	}
	w.Header().Set("Content-Type", contentTypes[path.Ext(name)]+"; charset=utf-8")
	w.Write(content)
}

type errorResponse struct {
	Error string `json:"error"`
}

func writeError(w http.ResponseWriter, code int, message string) {
	writeJSON(w, code, errorResponse{message})
}

func writeJSON(w http.ResponseWriter, code int, value any) {
	body, err := json.Marshal(value)
	if err != nil {
		writeError(w, http.StatusInternalServerError, "cannot encode the response as JSON: "+err.Error())
		return
	}
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(code)
	w.Write(append(body, '\n'))
}

// reportTimeout is how long a job may fail to produce a report before it counts as stuck.
const reportTimeout = time.Minute

// serveHealth responds from the latest report, so that a probe never blocks on the job. The response is unauthenticated,
// and so contains no keys, elements or errors.
func (h *Handler) serveHealth(w http.ResponseWriter, unhealthyReason func(runners.Report) string) {
	m := h.poller.latest.Load()
	reason := unhealthyReason(m.report)
	if age := h.poller.clock.now().Sub(m.at); age > reportTimeout {
		reason = fmt.Sprintf("the job has produced no report for %v", age.Round(time.Second))
	}
	w.Header().Set("Content-Type", "text/plain; charset=utf-8")
	if reason == "" {
		fmt.Fprintf(w, "ok: %s\n", m.report.State)
	} else {
		w.WriteHeader(http.StatusServiceUnavailable)
		fmt.Fprintf(w, "not ok: %s\n", reason)
	}
	switch r := m.report; {
	case isWaitingForUpgrade(r):
		fmt.Fprintln(w, "Waiting for workers with another pipeline to leave")
	case isWaitingToJoin(r):
		fmt.Fprintln(w, "Waiting for the other workers to leave")
	case r.Member != nil && r.State == runners.Running && r.CatchingUp:
		fmt.Fprintln(w, "Catching up")
	}
	for _, f := range m.report.Findings {
		fmt.Fprintln(w, f.What)
	}
}

func unhealthyReason(r runners.Report) string {
	switch r.State {
	case runners.Failed:
		return string(r.State)
	case runners.Starting, runners.Restarting:
		if r.Member == nil { // a starting job counts as healthy, except on Kafka, where user code may hang during a rejoin
			return ""
		}
	}
	for _, f := range r.Findings {
		if f.Stuck {
			return "stuck"
		}
	}
	return ""
}

func unreadyReason(r runners.Report) string {
	switch {
	case isWaitingToJoin(r): // report ready, because a rolling deployment stops old workers only once new ones are ready
		return ""
	case r.InboxOpen && isRecovering(r): // a load balancer must keep sending to the inbox
		return ""
	case r.State != runners.Running:
		return string(r.State)
	case slices.ContainsFunc(r.Findings, func(f runners.Diagnostic) bool { return f.Kind == runners.ClusterUnreachable }):
		return "unknown"
	case slices.ContainsFunc(ownedKeyGroups(r), func(g runners.KeyGroupReport) bool { return g.Restoring }):
		return "restoring"
	case r.CatchingUp && r.Member == nil: // a lagging worker may need the workers that the deployment starts next
		return "catching up"
	}
	return ""
}

// isRecovering reports whether a live job has restarted or waits for a server.
func isRecovering(r runners.Report) bool {
	isLive := r.State == runners.Starting || r.State == runners.Running || r.State == runners.Restarting
	isOutage := func(f runners.Diagnostic) bool { return f.Kind == runners.ServerUnavailable }
	return isLive && (r.Restart.Restarts > 0 || slices.ContainsFunc(r.Findings, isOutage))
}

// maxReportAge is the age at which a report is no longer sent to clients.
const maxReportAge = 15 * time.Second

// serveEvents streams each new snapshot. There is no per-client queue: a slow client skips snapshots, and one that stops
// reading is disconnected.
func (h *Handler) serveEvents(w http.ResponseWriter, r *http.Request) {
	w.Header().Set("Content-Type", "text/event-stream")
	w.Header().Set("X-Accel-Buffering", "no") // disable response buffering in nginx
	control := http.NewResponseController(w)
	for {
		m := h.poller.latest.Load()
		control.SetWriteDeadline(time.Now().Add(h.poller.clock.writeTimeout))
		var event []byte
		if h.poller.clock.now().Sub(m.at) <= maxReportAge { // otherwise a reconnecting page would show an old report as current
			event = m.serverSentEvent()
		}
		if _, err := w.Write(event); err != nil || control.Flush() != nil {
			return
		}
		control.SetWriteDeadline(time.Time{})
		select {
		case <-m.superseded:
		case <-r.Context().Done():
			return
		case <-h.poller.closed.Done():
			if h.poller.latest.Load() == m {
				return
			}
		}
	}
}
