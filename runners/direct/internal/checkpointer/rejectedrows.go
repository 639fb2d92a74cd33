package checkpointer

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
	"github.com/millrace/millrace/internal/state/checkpoint"
	"github.com/millrace/millrace/internal/util/durable"
	"github.com/millrace/millrace/model"
)

// This file quarantines the rows that destinations reject during a commit; see package rejection.
//
// The records are synced to a hidden file before the sink commits the other rows. A repeated commit omits the rows of
// the hidden files. A file gets its visible name, under which users may remove it, only once no commit can be repeated.

// rejectedRows describes the hidden files of rejected rows.
type rejectedRows struct {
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
func (r *rejectedRows) remember(name string, records []poison.Record) {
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
func (r *rejectedRows) Holds(id string) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.ids[id]
}

// IsEmpty implements [rejection.Store].
func (r *rejectedRows) IsEmpty() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return len(r.ids) == 0
}

// A sinkQuarantine is the [rejection.Store] of one commit.
type sinkQuarantine struct {
	*rejectedRows
	saver      *directorySaver
	sink       *model.Node
	checkpoint uint64
}

// Add implements [rejection.Store].
func (q sinkQuarantine) Add(rows []rejection.Row) error {
	q.mu.Lock()
	defer q.mu.Unlock()
	d := q.saver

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
			Element: r.Element, Text: r.Text, Key: r.Key, When: d.Host.Now().UTC(), ID: r.ID, Effect: string(r.Effect),
		}
		if err := e.Encode(record); err != nil {
			return d.quarantineError(err)
		}
		records = append(records, record)
	}
	if len(records) == 0 {
		return nil
	}

	// The digest keeps the name apart from those of other commits, and of other jobs that share the directory.
	digest := sha256.Sum256(lines.Bytes())
	name := fmt.Sprintf("%012d%s%x", q.checkpoint, rejectedInfix, digest[:8])
	if err := d.writeRejectedFile(name, lines.Bytes()); err != nil {
		return d.quarantineError(err)
	}

	// The file is visible to a restart from here on, so this process must omit its rows too.
	q.remember(name, records)
	d.rejected.isUnsynced = true
	return d.syncRejected()
}

// syncRejected makes the names of the hidden files durable.
func (d *directorySaver) syncRejected() error {
	if !d.rejected.isUnsynced {
		return nil
	}
	err := durable.Sync(d.FS.OpenDir(d.quarantineDir()))
	d.rejected.isUnsynced = err != nil
	return d.quarantineError(err)
}

func (d *directorySaver) hiddenRejectedPath(name string) string {
	return d.FS.PathJoin(d.quarantineDir(), "."+name+d.hiddenQuarantineSuffix())
}

// writeRejectedFile creates a hidden file atomically. The next call overwrites what a crash leaves behind.
func (d *directorySaver) writeRejectedFile(name string, content []byte) error {
	if err := d.makeQuarantineDir(); err != nil { // the directory may have been deleted
		return err
	}
	partial := d.hiddenRejectedPath("partial")
	f, err := d.FS.Create(partial, vfs.WriteCategoryUnspecified)
	if err != nil {
		return err
	}
	_, err = f.Write(content)
	if err := errors.Join(err, f.Sync(), f.Close()); err != nil {
		return err
	}
	return d.FS.Rename(partial, d.hiddenRejectedPath(name))
}

// loadRejected reads the hidden files of earlier attempts, even if quarantine is now disabled.
func (d *directorySaver) loadRejected() error {
	entries, err := d.FS.List(d.quarantineDir())
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return d.quarantineError(err)
	}
	slices.Sort(entries)

	d.rejected.mu.Lock()
	defer d.rejected.mu.Unlock()
	for _, entry := range entries {
		name, isHidden := strings.CutSuffix(strings.TrimPrefix(entry, "."), d.hiddenQuarantineSuffix())
		if !isHidden || !strings.Contains(name, rejectedInfix) {
			continue
		}
		records, err := d.readRecords(d.hiddenRejectedPath(name))
		if err != nil {
			return d.quarantineError(fmt.Errorf("reading %s: %w", entry, err))
		}
		d.rejected.remember(name, records)
		d.rejected.isUnsynced = true // the earlier attempt may have ended before its sync
	}
	return nil
}

func (d *directorySaver) readRecords(path string) (records []poison.Record, err error) {
	content, err := d.readFile(path)
	if err != nil {
		return nil, err
	}
	for line := range bytes.Lines(content) {
		var r poison.Record
		if err := json.Unmarshal(line, &r); err != nil {
			return nil, err
		}
		records = append(records, r)
	}
	return records, nil
}

// publishRejected gives the hidden files their visible names. The store must have recorded that all sinks have committed.
func (d *directorySaver) publishRejected() error {
	r := &d.rejected
	r.mu.Lock()
	defer r.mu.Unlock()
	for len(r.files) > 0 {
		f := r.files[0]
		path := d.FS.PathJoin(d.quarantineDir(), f.name+".jsonl")
		err := d.FS.Rename(d.hiddenRejectedPath(f.name), path)
		if err != nil && !errors.Is(err, fs.ErrNotExist) { // a deleted file must not fail every later checkpoint
			return d.quarantineError(err)
		}
		r.files = r.files[1:]
		d.rejected.isUnsynced = err == nil
		d.logRejected(f, path)
	}
	r.ids = nil
	return d.syncRejected()
}

func (d *directorySaver) logRejected(f rejectedFile, path string) {
	for _, g := range f.byEffect {
		e := g.example
		d.QuarantineTally.Add(g.rows, e.Transform, d.Host.Now())
		d.Log.Warn("rows that the destination rejects are quarantined", "sink", e.Transform, "line", e.Line, "rows", g.rows,
			"example", rejection.Row{Element: e.Element, Text: e.Text}.Summary(), "failure", e.Error, "effect", e.Effect, "file", path)
	}
}

// quarantineOf returns the quarantine for a commit of sink n.
func (d *directorySaver) quarantineOf(m *checkpoint.Manifest, n *model.Node, scope rejection.Scope) rejection.Quarantine {
	return rejection.Quarantine{Store: sinkQuarantine{&d.rejected, d, n, m.ID}, Scope: scope}
}

// commitAll calls commit with the index of each of the sinks of m, and joins the errors. It continues after a failure,
// because the open transactions of other sinks could expire.
//
// A row that violates a foreign key may only lack a row of another sink. It is therefore quarantined only if each of
// the remaining sinks fails because of such a row.
func (d *directorySaver) commitAll(m *checkpoint.Manifest, commit func(i int, scope rejection.Scope) error) error {
	if err := d.syncRejected(); err != nil {
		return err
	}
	scope := rejection.NoRows
	if d.Rules != nil {
		scope = rejection.InvalidRows
	}
	errs := make([]error, len(m.Sinks))
	for i := range errs {
		errs[i] = commit(i, scope)
	}

	for areAllConflicts(errs) {
		failed := failedIndexes(errs)
		if len(errs) > 1 { // another sink may have committed the missing rows since
			for _, i := range failed {
				errs[i] = commit(i, scope)
			}
		}
		if !areAllConflicts(errs) || len(failedIndexes(errs)) < len(failed) {
			continue
		}
		if err := rejection.CheckMutualConflict(errs); err != nil {
			return err
		}
		if scope == rejection.NoRows {
			break
		}
		first := failed[0]
		errs[first] = commit(first, rejection.AllRows)
		if errs[first] != nil {
			break
		}
	}
	return errors.Join(errs...)
}

func failedIndexes(errs []error) (indexes []int) {
	for i, err := range errs {
		if err != nil {
			indexes = append(indexes, i)
		}
	}
	return indexes
}

// areAllConflicts reports whether there are errors, and each is that of a row that conflicts with other rows.
func areAllConflicts(errs []error) bool {
	failed := failedIndexes(errs)
	for _, i := range failed {
		if e, ok := errors.AsType[*rejection.Error](errs[i]); !ok || !e.Row.Conflicts {
			return false
		}
	}
	return len(failed) > 0
}
