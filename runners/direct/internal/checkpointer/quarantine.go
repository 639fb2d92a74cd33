package checkpointer

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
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

// quarantineBuffer holds the quarantined elements that are not yet in a file.
type quarantineBuffer struct {
	elements []engine.QuarantinedElement
	// retryFileNumber is the number of a quarantine file whose write failed, or 0. That file may be partly written, so the retry
	// overwrites it.
	retryFileNumber uint64
}

func (d *directorySaver) quarantineDir() string {
	return cmp.Or(d.QuarantineDir, d.FS.PathJoin(d.Dir, "set-aside"))
}

// hiddenQuarantineSuffix includes the state directory's ID, because several jobs may share a quarantine directory.
func (d *directorySaver) hiddenQuarantineSuffix() string { return "." + d.store.ID() + ".pending" }

func (d *directorySaver) hiddenQuarantinePath(id uint64) string {
	return d.FS.PathJoin(d.quarantineDir(), fmt.Sprintf(".%012d%s", id, d.hiddenQuarantineSuffix()))
}

func (d *directorySaver) quarantineError(err error) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("quarantine directory %s (-quarantine-dir, or millrace.Options.QuarantineDir): %w", d.quarantineDir(), err)
}

// writeQuarantined durably writes the elements that were quarantined before the given checkpoint.
func (d *directorySaver) writeQuarantined(id uint64) error {
	u := &d.unwrittenQuarantine
	if len(u.elements) == 0 {
		return nil
	}
	var lines bytes.Buffer
	e := json.NewEncoder(&lines)
	e.SetEscapeHTML(false)
	for _, a := range u.elements {
		if err := e.Encode(poison.RecordOf(a, d.Host.Now())); err != nil {
			return d.quarantineError(err)
		}
	}
	u.retryFileNumber = cmp.Or(u.retryFileNumber, id)
	if err := d.makeQuarantineDir(); err != nil { // the directory may have been deleted
		return d.quarantineError(err)
	}
	f, err := d.FS.Create(d.hiddenQuarantinePath(u.retryFileNumber), vfs.WriteCategoryUnspecified)
	if err != nil {
		return d.quarantineError(err)
	}
	_, err = f.Write(lines.Bytes())
	if err = errors.Join(err, f.Sync(), f.Close(), durable.Sync(d.FS.OpenDir(d.quarantineDir()))); err != nil {
		return d.quarantineError(err)
	}
	d.jobState.unpublishedQuarantine[u.retryFileNumber], *u = u.elements, quarantineBuffer{}
	return nil
}

// makeQuarantineDir creates the directory and syncs its ancestors.
func (d *directorySaver) makeQuarantineDir() error {
	if err := d.FS.MkdirAll(d.quarantineDir(), 0o777); err != nil {
		return err
	}
	for dir := d.quarantineDir(); dir != d.Dir && dir != d.FS.PathDir(dir); {
		dir = d.FS.PathDir(dir)
		if err := durable.Sync(d.FS.OpenDir(dir)); err != nil && !errors.Is(err, fs.ErrPermission) { // if permission is denied, the job cannot have changed the directory
			return err
		}
	}
	return nil
}

// publishQuarantined gives visible names to the hidden quarantine files that the given durable checkpoint covers.
func (d *directorySaver) publishQuarantined(id uint64) error {
	if len(d.jobState.unpublishedQuarantine) == 0 {
		return nil
	}
	return d.quarantineError(d.publishOrRemoveQuarantineFiles(id))
}

// recoverQuarantined resolves the hidden files of earlier attempts, even if quarantine is now disabled.
func (d *directorySaver) recoverQuarantined() error {
	var id uint64
	if d.restorePlan.From != nil {
		id = d.restorePlan.From.ID
	}
	if d.Rules != nil { // detect a bad directory early
		if err := d.makeQuarantineDir(); err != nil {
			return d.quarantineError(err)
		}
	} else if _, err := d.FS.Stat(d.quarantineDir()); errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return d.quarantineError(d.publishOrRemoveQuarantineFiles(id))
}

// publishOrRemoveQuarantineFiles gives visible names to the hidden files of the given checkpoint and earlier ones. It
// removes the hidden files of later checkpoints.
func (d *directorySaver) publishOrRemoveQuarantineFiles(id uint64) error {
	names, err := d.FS.List(d.quarantineDir())
	if err != nil {
		return err
	}
	slices.Sort(names)
	for _, name := range names {
		number, hasSuffix := strings.CutSuffix(name, d.hiddenQuarantineSuffix())
		file, err := strconv.ParseUint(strings.TrimPrefix(number, "."), 10, 64)
		switch {
		case !hasSuffix || err != nil:
			continue
		case file > id:
			err = d.FS.Remove(d.hiddenQuarantinePath(file))
		default:
			err = d.publishQuarantineFile(file)
		}
		if err != nil {
			return err
		}
	}
	if err := durable.Sync(d.FS.OpenDir(d.quarantineDir())); err != nil {
		return err
	}
	clear(d.jobState.unpublishedQuarantine)
	return nil
}

// publishQuarantineFile gives a hidden file its visible name. It never overwrites a file, because another state directory may
// have used the same number.
func (d *directorySaver) publishQuarantineFile(file uint64) error {
	hiddenPath := d.hiddenQuarantinePath(file)
	content, err := d.readFile(hiddenPath)
	if err != nil {
		return err
	}
	for i, name := 2, fmt.Sprintf("%012d.jsonl", file); ; i, name = i+1, fmt.Sprintf("%012d-%d.jsonl", file, i) {
		path := d.FS.PathJoin(d.quarantineDir(), name)
		existing, err := d.readFile(path)
		switch {
		case errors.Is(err, fs.ErrNotExist):
			err = d.FS.Rename(hiddenPath, path)
		case err != nil:
		case bytes.Equal(existing, content): // a crash left the file under both its hidden and its final name
			err = d.FS.Remove(hiddenPath)
		default:
			continue
		}
		if err == nil {
			d.logQuarantined(file, path)
		}
		return err
	}
}

func (d *directorySaver) readFile(path string) ([]byte, error) {
	f, err := d.FS.Open(path)
	if err != nil {
		return nil, err
	}
	content, err := io.ReadAll(f)
	return content, errors.Join(err, f.Close())
}

// logQuarantined counts and logs the elements of a published file.
func (d *directorySaver) logQuarantined(file uint64, path string) {
	elements, known := d.jobState.unpublishedQuarantine[file]
	if delete(d.jobState.unpublishedQuarantine, file); !known {
		d.Log.Warn("elements were quarantined by an earlier process", "file", path)
	}
	for _, a := range elements {
		d.QuarantineTally.Record(a, d.Rules, d.Host.Now(), d.Log, slog.String("file", path))
	}
}
