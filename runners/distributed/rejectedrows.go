package distributed

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/runner/poison"
	"github.com/millrace/millrace/internal/sinkcontract/rejection"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/sink"
	"github.com/millrace/millrace/objectstore"
)

// This file quarantines the rows that a destination rejects during a commit; see package rejection.
//
// A commit runs after its bundle, and cannot change the portable runner's state. The files in the quarantine directory are
// therefore also the record of the rows that a repeated commit must omit, on any worker.

const rejectedFilePrefix = "rejected-"

// A sinkQuarantine is the [rejection.Store] of a sink. It serves one commit at a time.
type sinkQuarantine struct {
	sink     *model.Node
	location string // "" if quarantine is disabled
	now      func() model.Timestamp
	// unreported is the number of quarantined rows that no bundle has added to its metrics.
	unreported atomic.Int64

	mu        sync.Mutex
	ids       map[string]bool
	readFiles map[string]bool
	// put stores a file. It is valid during a commit.
	put func(name string, content io.Reader) error
}

// openDirectory opens a directory or the URL of an object store. Flink prints local paths as file:/PATH.
func openDirectory(ctx context.Context, location string) (objectstore.Bucket, error) {
	if path, isLocal := strings.CutPrefix(location, "file:"); isLocal || !objectstore.IsURL(location) {
		return objectstore.Folder(filepath.Clean(path)), nil
	}
	return objectstore.Open(ctx, location)
}

func readObject(ctx context.Context, from objectstore.Bucket, name string) ([]byte, error) {
	r, err := from.Open(ctx, name)
	if err != nil {
		return nil, err
	}
	defer r.Close()
	return io.ReadAll(r)
}

// commit calls the sink's Commit.
func (q *sinkQuarantine) commit(ctx context.Context, list []sink.Committable) error {
	if q.location != "" {
		dir, err := openDirectory(ctx, q.location)
		if err != nil {
			return q.wrapError(err)
		}
		defer dir.Close()
		if err := q.begin(ctx, dir); err != nil {
			return q.wrapError(err)
		}

		// Sinks have no common commit point, so a row that conflicts with other rows may be right.
		ctx = rejection.WithQuarantine(ctx, rejection.Quarantine{Store: q, Scope: rejection.InvalidRows})
	}

	err := q.sink.Spec.(engine.SinkSpec).Commit(ctx, list)
	if rejected, ok := errors.AsType[*rejection.Error](err); ok {
		return rejectedRowError{rejected.Row}
	}
	return err
}

// begin reads the files that other workers or jobs have added since the last commit.
func (q *sinkQuarantine) begin(ctx context.Context, dir objectstore.Bucket) error {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.put = func(name string, content io.Reader) error { return dir.Put(ctx, name, content) }
	for file, err := range dir.List(ctx, rejectedFilePrefix) {
		if err != nil {
			return err
		}
		if q.readFiles[file.Name] || !strings.HasSuffix(file.Name, ".jsonl") {
			continue
		}
		content, err := readObject(ctx, dir, file.Name)
		if err != nil {
			return err
		}
		for line := range bytes.Lines(content) {
			var record poison.Record
			if err := json.Unmarshal(line, &record); err != nil {
				return fmt.Errorf("%s is not a file of quarantined rows, so move it elsewhere: %w", file.Name, err)
			}
			q.ids[record.ID] = true
		}
		q.readFiles[file.Name] = true
	}
	return nil
}

func (q *sinkQuarantine) wrapError(err error) error {
	return fmt.Errorf("the quarantine directory %s (-quarantine-dir), which all workers must be able to read and write: %w", q.location, err)
}

// Holds implements [rejection.Store].
func (q *sinkQuarantine) Holds(id string) bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.ids[id]
}

// IsEmpty implements [rejection.Store].
func (q *sinkQuarantine) IsEmpty() bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	return len(q.ids) == 0
}

// Add implements [rejection.Store].
func (q *sinkQuarantine) Add(rows []rejection.Row) error {
	q.mu.Lock()
	defer q.mu.Unlock()
	rows = slices.DeleteFunc(slices.Clone(rows), func(r rejection.Row) bool { return q.ids[r.ID] })
	if len(rows) == 0 {
		return nil
	}

	// The name depends only on the IDs, so a replaced worker that still runs the same commit writes the same file.
	name := sha256.New()
	var lines bytes.Buffer
	encoder := json.NewEncoder(&lines)
	encoder.SetEscapeHTML(false)
	for _, r := range rows {
		fmt.Fprintf(name, "%q", r.ID)
		err := encoder.Encode(poison.Record{
			Transform: q.sink.Name, Line: q.sink.Site.String(), Error: r.Reason.Error(), Failures: 1,
			Element: r.Element, Text: r.Text, Key: r.Key, When: q.now().Time().UTC(), ID: r.ID, Effect: string(r.Effect),
		})
		if err != nil {
			return q.wrapError(err)
		}
	}
	if err := q.put(fmt.Sprintf("%s%.12x.jsonl", rejectedFilePrefix, name.Sum(nil)), &lines); err != nil {
		return q.wrapError(err)
	}

	for _, r := range rows {
		q.ids[r.ID] = true
	}
	q.unreported.Add(int64(len(rows)))
	return nil
}

// reportQuarantinedRows logs and counts the rows that were quarantined since the last call.
func (b *committerBundle) reportQuarantinedRows() {
	if n := b.quarantine.unreported.Swap(0); n > 0 {
		b.bundle.Counter(b.transformID, metricNamespace, nodeMetric(b.node, quarantinedMetric)).Add(n)
		warnOfQuarantine(b.bundle.Logger(b.transformID), b.node, n, b.quarantine.location)
	}
}

func warnOfQuarantine(logger *slog.Logger, n *model.Node, rows int64, location string) {
	logger.Warn("rows that the destination rejects are quarantined", "sink", n.Name, "line", n.Site.String(), "rows", rows, "directory", location)
}

// A rejectedRowError is a [rejection.Error] with the remedies of this runner.
type rejectedRowError struct{ row rejection.Row }

func (e rejectedRowError) Unwrap() error { return e.row.Reason }

func (e rejectedRowError) Error() string {
	remedy := "change the destination so that it accepts the row, or submit the job with -quarantine-after 1 and -quarantine-dir DIR " +
		"(distributed.Runner.QuarantineDir), which writes such rows to files and commits the others"
	if e.row.Conflicts {
		remedy = "the row conflicts with other rows and may be right, so it is never quarantined: correct those rows in the destination, or drop the constraint"
	}
	return fmt.Sprintf("the destination rejects %s: %v; %s", e.row.Name(), e.row.Reason, remedy)
}

// isInvalidRow reports whether a commit has failed because of a row that no other commit can make acceptable.
func isInvalidRow(err error) bool {
	rejected, ok := errors.AsType[rejectedRowError](err)
	return ok && !rejected.row.Conflicts
}
