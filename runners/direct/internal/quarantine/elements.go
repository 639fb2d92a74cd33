package quarantine

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"slices"
	"strconv"
	"strings"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/runner/poison"
	"github.com/millrace/millrace/internal/util/durable"
)

// This file writes quarantined elements exactly once. Before a checkpoint commits, the elements are synced to a hidden
// file that is named after the checkpoint. The file gets its visible name once that checkpoint or a later one is
// durable. On restore, hidden files that are newer than the restored checkpoint are removed.

// Unpublished holds the elements of the hidden files by file number. It spans the attempts of a job.
type Unpublished map[uint64][]engine.QuarantinedElement

// Elements writes the quarantined elements of one attempt.
type Elements struct {
	Directory
	Unpublished Unpublished

	unwritten []engine.QuarantinedElement
	// retryFileNumber is the number of a file whose write failed, or 0. That file may be partly written, so the retry
	// overwrites it.
	retryFileNumber uint64
}

// Add adds elements to the next file.
func (q *Elements) Add(elements []engine.QuarantinedElement) {
	q.unwritten = append(q.unwritten, elements...)
}

func (q *Elements) hiddenPath(id uint64) string {
	return q.FS.PathJoin(q.Path, fmt.Sprintf(".%012d%s", id, q.hiddenSuffix()))
}

// Write durably writes the elements that were quarantined before the given checkpoint.
func (q *Elements) Write(id uint64) error {
	if len(q.unwritten) == 0 {
		return nil
	}
	var lines bytes.Buffer
	e := json.NewEncoder(&lines)
	e.SetEscapeHTML(false)
	for _, a := range q.unwritten {
		if err := e.Encode(poison.RecordOf(a, q.Host.Now())); err != nil {
			return q.wrapError(err)
		}
	}
	q.retryFileNumber = cmp.Or(q.retryFileNumber, id)
	if err := q.create(); err != nil { // the directory may have been deleted
		return q.wrapError(err)
	}
	f, err := q.FS.Create(q.hiddenPath(q.retryFileNumber), vfs.WriteCategoryUnspecified)
	if err != nil {
		return q.wrapError(err)
	}
	_, err = f.Write(lines.Bytes())
	if err = errors.Join(err, f.Sync(), f.Close(), durable.Sync(q.FS.OpenDir(q.Path))); err != nil {
		return q.wrapError(err)
	}
	q.Unpublished[q.retryFileNumber] = q.unwritten
	q.unwritten = nil
	q.retryFileNumber = 0
	return nil
}

// Publish gives visible names to the hidden quarantine files that the given durable checkpoint covers.
func (q *Elements) Publish(id uint64) error {
	if len(q.Unpublished) == 0 {
		return nil
	}
	return q.wrapError(q.publishOrRemoveFiles(id))
}

// Recover resolves the hidden files of earlier attempts, even if quarantine is now disabled. The ID is that of the
// restored checkpoint, or 0.
func (q *Elements) Recover(id uint64) error {
	if q.Rules != nil { // detect a bad directory early
		if err := q.create(); err != nil {
			return q.wrapError(err)
		}
	} else if _, err := q.FS.Stat(q.Path); errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return q.wrapError(q.publishOrRemoveFiles(id))
}

// publishOrRemoveFiles gives visible names to the hidden files of the given checkpoint and earlier ones. It
// removes the hidden files of later checkpoints.
func (q *Elements) publishOrRemoveFiles(id uint64) error {
	names, err := q.FS.List(q.Path)
	if err != nil {
		return err
	}
	slices.Sort(names)
	for _, name := range names {
		number, hasSuffix := strings.CutSuffix(name, q.hiddenSuffix())
		file, err := strconv.ParseUint(strings.TrimPrefix(number, "."), 10, 64)
		switch {
		case !hasSuffix || err != nil:
			continue
		case file > id:
			err = q.FS.Remove(q.hiddenPath(file))
		default:
			err = q.publishFile(file)
		}
		if err != nil {
			return err
		}
	}
	if err := durable.Sync(q.FS.OpenDir(q.Path)); err != nil {
		return err
	}
	clear(q.Unpublished)
	return nil
}

// publishFile gives a hidden file its visible name. It never overwrites a file, because another state directory may
// have used the same number.
func (q *Elements) publishFile(file uint64) error {
	hiddenPath := q.hiddenPath(file)
	content, err := q.readFile(hiddenPath)
	if err != nil {
		return err
	}
	for i, name := 2, fmt.Sprintf("%012d.jsonl", file); ; i, name = i+1, fmt.Sprintf("%012d-%d.jsonl", file, i) {
		path := q.FS.PathJoin(q.Path, name)
		existing, err := q.readFile(path)
		switch {
		case errors.Is(err, fs.ErrNotExist):
			err = q.FS.Rename(hiddenPath, path)
		case err != nil:
		case bytes.Equal(existing, content): // a crash left the file under both its hidden and its final name
			err = q.FS.Remove(hiddenPath)
		default:
			continue
		}
		if err == nil {
			q.logQuarantined(file, path)
		}
		return err
	}
}

// logQuarantined counts and logs the elements of a published file.
func (q *Elements) logQuarantined(file uint64, path string) {
	elements, known := q.Unpublished[file]
	if delete(q.Unpublished, file); !known {
		q.Log.Warn("elements were quarantined by an earlier process", "file", path)
	}
	for _, a := range elements {
		q.Tally.Record(a, q.Rules, q.Host.Now(), q.Log, slog.String("file", path))
	}
}
