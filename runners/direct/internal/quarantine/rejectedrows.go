package quarantine

import (
	"bytes"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"strings"
	"sync"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/millrace/millrace/internal/runner/poison"
	"github.com/millrace/millrace/internal/sinkcontract/rejection"
	"github.com/millrace/millrace/internal/util/durable"
	"github.com/millrace/millrace/model"
)

// This file quarantines the rows that destinations reject during a commit; see package rejection.
//
// The records are synced to a hidden file before the sink commits the other rows. A repeated commit omits the rows of
// the hidden files. A file gets its visible name, under which users may remove it, only once no commit can be repeated.

// RejectedRows describes the hidden files of rejected rows.
type RejectedRows struct {
	Directory

	mu    sync.Mutex
	ids   map[string]bool
	files []rejectedFile
	// isUnsynced is set while the names of the files may not be durable.
	isUnsynced bool
}

// A rejectedFile has rows of one sink.
type rejectedFile struct {
	name string // without a prefix or suffix
	// byEffect has one entry for each effect of the rows, which bounds the log.
	byEffect []rejectedGroup
}

type rejectedGroup struct {
	example poison.Record
	rows    int
}

const rejectedInfix = "-rejected-"

// remember adds a hidden file. The caller must hold r.mu.
func (r *RejectedRows) remember(name string, records []poison.Record) {
	if r.ids == nil {
		r.ids = map[string]bool{}
	}
	f := rejectedFile{name: name}
	for _, record := range records {
		r.ids[record.ID] = true
		i := slices.IndexFunc(f.byEffect, func(g rejectedGroup) bool { return g.example.Effect == record.Effect })
		if i < 0 {
			i = len(f.byEffect)
			f.byEffect = append(f.byEffect, rejectedGroup{example: record})
		}
		f.byEffect[i].rows++
	}
	r.files = append(r.files, f)
}

// Holds implements [rejection.Store].
func (r *RejectedRows) Holds(id string) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.ids[id]
}

// IsEmpty implements [rejection.Store].
func (r *RejectedRows) IsEmpty() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return len(r.ids) == 0
}

// A sinkQuarantine is the [rejection.Store] of one commit.
type sinkQuarantine struct {
	*RejectedRows
	sink       *model.Node
	checkpoint uint64
}

// Add implements [rejection.Store].
func (q sinkQuarantine) Add(rows []rejection.Row) error {
	q.mu.Lock()
	defer q.mu.Unlock()

	var records []poison.Record
	var lines bytes.Buffer
	e := json.NewEncoder(&lines)
	e.SetEscapeHTML(false)
	for _, r := range rows {
		if q.ids[r.ID] {
			continue
		}
		record := poison.Record{
			Transform: q.sink.Name, Line: q.sink.Site.String(), Error: r.Reason.Error(), Failures: 1,
			Element: r.Element, Text: r.Text, Key: r.Key, When: q.Host.Now().UTC(), ID: r.ID, Effect: string(r.Effect),
		}
		if err := e.Encode(record); err != nil {
			return q.wrapError(err)
		}
		records = append(records, record)
	}
	if len(records) == 0 {
		return nil
	}

	// The digest keeps the name apart from those of other commits, and of other jobs that share the directory.
	digest := sha256.Sum256(lines.Bytes())
	name := fmt.Sprintf("%012d%s%x", q.checkpoint, rejectedInfix, digest[:8])
	if err := q.writeFile(name, lines.Bytes()); err != nil {
		return q.wrapError(err)
	}

	// The file is visible to a restart from here on, so this process must omit its rows too.
	q.remember(name, records)
	q.isUnsynced = true
	return q.Sync()
}

// Sync makes the names of the hidden files durable.
func (r *RejectedRows) Sync() error {
	if !r.isUnsynced {
		return nil
	}
	err := durable.Sync(r.FS.OpenDir(r.Path))
	r.isUnsynced = err != nil
	return r.wrapError(err)
}

func (r *RejectedRows) hiddenPath(name string) string {
	return r.FS.PathJoin(r.Path, "."+name+r.hiddenSuffix())
}

// writeFile creates a hidden file atomically. The next call overwrites what a crash leaves behind.
func (r *RejectedRows) writeFile(name string, content []byte) error {
	if err := r.create(); err != nil { // the directory may have been deleted
		return err
	}
	partial := r.hiddenPath("partial")
	f, err := r.FS.Create(partial, vfs.WriteCategoryUnspecified)
	if err != nil {
		return err
	}
	_, err = f.Write(content)
	if err := errors.Join(err, f.Sync(), f.Close()); err != nil {
		return err
	}
	return r.FS.Rename(partial, r.hiddenPath(name))
}

// Load reads the hidden files of earlier attempts, even if quarantine is now disabled.
func (r *RejectedRows) Load() error {
	entries, err := r.FS.List(r.Path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return r.wrapError(err)
	}
	slices.Sort(entries)

	r.mu.Lock()
	defer r.mu.Unlock()
	for _, entry := range entries {
		name, isHidden := strings.CutSuffix(strings.TrimPrefix(entry, "."), r.hiddenSuffix())
		if !isHidden || !strings.Contains(name, rejectedInfix) {
			continue
		}
		records, err := r.readRecords(r.hiddenPath(name))
		if err != nil {
			return r.wrapError(fmt.Errorf("reading %s: %w", entry, err))
		}
		r.remember(name, records)
		r.isUnsynced = true // the earlier attempt may have ended before its sync
	}
	return nil
}

func (r *RejectedRows) readRecords(path string) (records []poison.Record, err error) {
	content, err := r.readFile(path)
	if err != nil {
		return nil, err
	}
	for line := range bytes.Lines(content) {
		var record poison.Record
		if err := json.Unmarshal(line, &record); err != nil {
			return nil, err
		}
		records = append(records, record)
	}
	return records, nil
}

// Publish gives the hidden files their visible names. The store must have recorded that all sinks have committed.
func (r *RejectedRows) Publish() error {
	r.mu.Lock()
	defer r.mu.Unlock()
	for len(r.files) > 0 {
		f := r.files[0]
		path := r.FS.PathJoin(r.Path, f.name+".jsonl")
		err := r.FS.Rename(r.hiddenPath(f.name), path)
		if err != nil && !errors.Is(err, fs.ErrNotExist) { // a deleted file must not fail every later checkpoint
			return r.wrapError(err)
		}
		r.files = r.files[1:]
		r.isUnsynced = err == nil
		r.logRejected(f, path)
	}
	r.ids = nil
	return r.Sync()
}

func (r *RejectedRows) logRejected(f rejectedFile, path string) {
	for _, g := range f.byEffect {
		e := g.example
		r.Tally.Add(g.rows, e.Transform, r.Host.Now())
		r.Log.Warn("rows that the destination rejects are quarantined", "sink", e.Transform, "line", e.Line, "rows", g.rows,
			"example", rejection.Row{ID: e.ID, Key: e.Key}.Name(), "failure", e.Error, "effect", e.Effect, "file", path)
	}
}

// Of returns the quarantine for a commit of sink n.
func (r *RejectedRows) Of(checkpoint uint64, n *model.Node, scope rejection.Scope) rejection.Quarantine {
	return rejection.Quarantine{Store: sinkQuarantine{r, n, checkpoint}, Scope: scope}
}
