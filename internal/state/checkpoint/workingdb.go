package checkpoint

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"strings"
	"sync/atomic"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/bloom"
	"github.com/cockroachdb/pebble/v2/sstable"
	"github.com/cockroachdb/pebble/v2/vfs"
)

// workingDB is the working database from which the next checkpoint is taken. It contains the last checkpoint and the
// tables ingested since.
type workingDB struct {
	db  database
	log *slog.Logger
	// failed is set after an error that Pebble treats as fatal. The database is then rebuilt instead of ending the
	// process.
	failed      atomic.Bool
	compactions *compactionScheduler
	policy      compactionPolicy
	// unchangedSinceOpen is set until the first table is ingested. Until then, Pebble has not written its own MANIFEST
	// file, so a checkpoint created by Pebble would have an empty MANIFEST.
	unchangedSinceOpen bool
	// tableIDs maps the file name of each table that has been in a checkpoint to its identity (see [PinnedFile]).
	tableIDs map[string]uint64
	// corruptFilePath is the path of the last file found to be corrupt.
	corruptFilePath atomic.Pointer[string]
}

// formatVersion is the Pebble format version. Raising it makes directories unreadable by older releases.
const formatVersion = pebble.FormatValueSeparation

const (
	// Spilled state is read by point lookups; see the package documentation for measurements.
	blockSize       = 4 << 10
	bloomBitsPerKey = 10 // Bloom filter bits per key
	// indexBlockSize gives most tables an index of one level, which saves each read a search. A table's filter is larger still.
	indexBlockSize = 64 << 10
	// Pebble's manifest is copied into each checkpoint, so it must stay small.
	maxPebbleManifest = 32 << 10
	// Small tables are merged into a small first level, so that they do not cause the rewriting of all state. Scattered
	// updates rewrite each level about levelSizeRatio times as fast as they arrive, but each level slows point reads.
	firstLevelBytes = 1 << 20
	levelSizeRatio  = 8
)

func pebbleOptions(fs vfs.FS, l *workingDB) *pebble.Options {
	o := &pebble.Options{
		FS:                  fs,
		DisableWAL:          true,
		FormatMajorVersion:  formatVersion,
		MemTableSize:        256 << 10, // small, because nothing is written to the memtable
		MaxManifestFileSize: maxPebbleManifest,
		LBaseMaxBytes:       firstLevelBytes,
		Logger:              pebbleLogger{l},
		EventListener: &pebble.EventListener{
			BackgroundError: func(err error) {
				if l.compactions.pause() {
					l.log.Warn("state compaction failed; retrying after the next checkpoint", "error", err)
				}
			},
			DataCorruption: func(i pebble.DataCorruptionInfo) {
				path := i.Path
				if l.corruptFilePath.Swap(&path) == nil {
					l.log.Error("a state file is corrupt", "file", path, "details", i.Details)
				}
			},
		},
	}
	o.Experimental.LevelMultiplier = levelSizeRatio
	o.Experimental.CompactionScheduler = l.compactions
	o.Levels[0] = levelOptions()
	o.EnsureDefaults()
	return o
}

func levelOptions() pebble.LevelOptions {
	return pebble.LevelOptions{BlockSize: blockSize, IndexBlockSize: indexBlockSize, FilterPolicy: bloom.FilterPolicy(bloomBitsPerKey)}
}

// writerOptions returns the options for tables that are ingested.
func writerOptions() sstable.WriterOptions {
	var o pebble.Options
	o.Levels[0] = levelOptions()
	o.EnsureDefaults()
	return o.MakeWriterOptions(0, formatVersion.MaxTableFormat())
}

// openWorkingDB creates the working database from a checkpoint, or an empty one if from is nil.
func (d directory) openWorkingDB(from *storedCheckpoint, cacheBytes int64, log *slog.Logger) (*workingDB, error) {
	path := d.join(liveDirName)
	if err := d.fs.RemoveAll(path); err != nil {
		return nil, err
	}
	if err := d.fs.MkdirAll(path, 0o755); err != nil {
		return nil, err
	}
	l := &workingDB{log: log, compactions: newCompactionScheduler(), unchangedSinceOpen: from != nil}
	scratch := newTablesOnlyFS(d.fs, path)
	o := pebbleOptions(scratch, l)
	if from != nil {
		o.ErrorIfNotExists = true
		if err := d.linkOrCopyFiles(from, directory{scratch, path}, false); err != nil {
			return nil, err
		}
	}
	var err error
	if l.db, err = openDatabase(path, o, cacheBytes); err != nil {
		return nil, fmt.Errorf("opening the state database: %w", err)
	}
	return l, nil
}

// linkOrCopyFiles links or copies the database files of a checkpoint into another directory.
func (d directory) linkOrCopyFiles(from *storedCheckpoint, to directory, sync bool) error {
	for _, f := range from.manifest.Files {
		if f.Name == preparedFileName {
			continue
		}
		path := d.join(checkpointsDirName, from.dir, f.Name)
		if isImmutableFile(f.Name) {
			if err := vfs.LinkOrCopy(d.fs, path, to.join(f.Name)); err != nil {
				return err
			}
			continue
		}
		b, err := readFile(d.fs, path)
		if err != nil {
			return err
		}
		if err := to.write(f.Name, b, sync); err != nil {
			return err
		}
	}
	return nil
}

// ingest ingests a table, leaving the file in place.
func (l *workingDB) ingest(fs vfs.FS, path string) error {
	link := path + ".ingest.sst"
	if err := fs.Remove(link); err != nil && !errors.Is(err, os.ErrNotExist) {
		return err
	}
	if err := fs.Link(path, link); err != nil {
		return err
	}
	l.unchangedSinceOpen = false
	return l.db.Ingest(context.Background(), []string{link})
}

// wrapCorruptionError adds the name of the corrupt file and the remedy to a corruption error.
func (l *workingDB) wrapCorruptionError(err error) error {
	if path := l.corruptFilePath.Load(); path != nil && pebble.IsCorruptionError(err) {
		detail, _, _ := strings.Cut(err.Error(), "\n") // the remaining lines are redundant
		return fmt.Errorf("the file %s: %w: %s; restore the directory from a backup, or remove its newest checkpoint to resume from the previous one, which duplicates the results since then", *path, ErrCorrupt, detail)
	}
	return err
}

// pebbleLogger passes Pebble's messages on to the log.
type pebbleLogger struct{ db *workingDB }

func (p pebbleLogger) Infof(format string, args ...any) {
	if p.db.log.Enabled(context.Background(), slog.LevelDebug) {
		p.db.log.Debug("pebble: " + fmt.Sprintf(format, args...))
	}
}

func (p pebbleLogger) Errorf(format string, args ...any) {
	p.db.log.Warn("pebble: " + fmt.Sprintf(format, args...))
}

// Fatalf is called when Pebble cannot determine whether one of its own writes succeeded. tablesOnlyFS should prevent
// this.
func (p pebbleLogger) Fatalf(format string, args ...any) {
	p.db.failed.Store(true)
	p.db.compactions.pause()
	p.db.log.Warn("state database failed; rebuilding from the last checkpoint", "error", fmt.Sprintf(format, args...))
}
