package status

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/runners"
)

func isFromBrowser(r *http.Request) bool {
	return strings.Contains(r.Header.Get("Accept"), "text/html")
}

func (h *Handler) serveTableList(w http.ResponseWriter, r *http.Request) {
	switch {
	case r.URL.RawQuery != "":
		writeError(w, http.StatusBadRequest, "the table list takes no parameters; use /tables/NAME to read rows")
	case isFromBrowser(r):
		serveEmbeddedFile(w, "tables.html", "")
	default:
		report := h.poller.latest.Load().report
		writeJSON(w, http.StatusOK, struct {
			Tables []runners.TableReport `json:"tables"`
			// Partial reports that rows and watermarks cover only one worker's key groups.
			Partial bool `json:"partial,omitempty"`
		}{append([]runners.TableReport{}, report.Tables...), report.Member != nil && len(ownedKeyGroups(report)) < report.Member.Of})
	}
}

// serveTable serves a table query. The route has the form NAME or NAME/KEY, and is still URL-escaped.
func (h *Handler) serveTable(w http.ResponseWriter, r *http.Request, route string) {
	q, err := parseQuery(route, r.URL.RawQuery)
	if err != nil {
		writeError(w, http.StatusBadRequest, err.Error())
		return
	}
	if q.Key == nil && isFromBrowser(r) {
		serveEmbeddedFile(w, "tables.html", "../")
		return
	}
	found, code, err := h.runQuery(r.Context(), q)
	switch {
	case err != nil:
		if code == http.StatusServiceUnavailable {
			w.Header().Set("Retry-After", "1")
		}
		writeError(w, code, err.Error())
	case q.Key != nil && len(found.Rows) == 0:
		// Include the table name, so that clients can distinguish a missing row from a missing table. Include the watermark
		// to show the event time as of which the row is missing.
		writeJSON(w, http.StatusNotFound, struct {
			errorResponse
			Table     string          `json:"table"`
			Watermark model.Timestamp `json:"watermark"`
		}{errorResponse{fmt.Sprintf("table %q has no row with the key %q", q.Table, q.Key)}, q.Table, found.Watermark})
	default:
		if found.Rows == nil {
			found.Rows = []runners.Row{}
		}
		writeJSON(w, http.StatusOK, found)
	}
}

// runQuery runs q, and also returns the HTTP status for the result.
func (h *Handler) runQuery(ctx context.Context, q runners.Query) (runners.Answer, int, error) {
	job := h.poller.job.Load()
	if job == nil {
		return runners.Answer{}, http.StatusServiceUnavailable, errors.New("the job is starting; try again")
	}
	querier, ok := (*job).(runners.Querier)
	if !ok {
		return runners.Answer{}, http.StatusNotImplemented, errors.New("the runner of this job does not support queries; the direct runner and the Kafka runner do")
	}
	timeout := h.poller.clock.queryTimeout
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	defer context.AfterFunc(h.poller.closing, cancel)()
	found, err := querier.Query(ctx, q)
	switch {
	case err == nil:
		return found, http.StatusOK, nil
	case errors.Is(err, runners.ErrNoTable):
		return found, http.StatusNotFound, err
	case errors.Is(err, runners.ErrBadQuery):
		return found, http.StatusBadRequest, err
	case h.poller.closing.Err() != nil:
		return found, http.StatusServiceUnavailable, errors.New("the server is closing")
	case ctx.Err() != nil && h.poller.report().Member != nil: // err names the key groups
		return found, http.StatusServiceUnavailable, fmt.Errorf("no answer within %v; try again: %w", timeout, err)
	case ctx.Err() != nil:
		return found, http.StatusServiceUnavailable, fmt.Errorf("no answer within %v: the job is starting or restarting, or a task hangs; check the status page and try again", timeout)
	case hasEnded(h.poller.report().State):
		return found, http.StatusServiceUnavailable, err
	}
	return found, http.StatusInternalServerError, err
}

func parseQuery(route, rawQuery string) (q runners.Query, err error) {
	parameters, err := url.ParseQuery(rawQuery)
	if err != nil {
		return q, fmt.Errorf("invalid query parameters: %w; escape special characters, such as %%3B for a semicolon", err)
	}
	name, key, hasKey := strings.Cut(route, "/")
	if q.Table, err = url.PathUnescape(name); err != nil {
		return q, err
	}
	if hasKey {
		if key, err = url.PathUnescape(key); err != nil {
			return q, err
		}
		if key == "" {
			return q, errors.New("a key must follow the slash; leave the slash out for all rows, or write ?key= for the empty key")
		}
		parameters.Add("key", key)
	}
	for _, name := range slices.Sorted(maps.Keys(parameters)) {
		if len(parameters[name]) > 1 {
			return q, fmt.Errorf("%q is given more than once; give it once", name)
		}
		if err := setParameter(&q, name, parameters.Get(name)); err != nil {
			return q, err
		}
	}
	if q.Key != nil && len(parameters) > 1 {
		return q, errors.New("a key selects one row; omit from, to, prefix and limit")
	}
	return q, nil
}

// setParameter sets a URL parameter in q. It treats an empty value as unset, because HTML forms submit blank fields.
// The exception is the "key" parameter, for which the empty string is a valid key.
func setParameter(q *runners.Query, name, value string) error {
	var bound any
	if value != "" {
		bound = runners.KeyText(value)
	}
	switch name {
	case "key":
		q.Key = runners.KeyText(value)
	case "from":
		q.From = bound
	case "to":
		q.To = bound
	case "prefix":
		q.Prefix = value
	case "limit":
		limit, err := strconv.Atoi(value)
		if value != "" && (err != nil || limit < 1 || limit > runners.MaxRows) {
			return fmt.Errorf("limit is %q; give a number from 1 to %d", value, runners.MaxRows)
		}
		q.Limit = limit
	default:
		return fmt.Errorf("unknown parameter %q; valid parameters are key, from, to, prefix and limit", name)
	}
	return nil
}
