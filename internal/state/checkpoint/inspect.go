package checkpoint

import (
	"fmt"
	"log/slog"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// discardLogger discards messages, so that inspecting a directory does not duplicate Open's log output.
var discardLogger = slog.New(slog.DiscardHandler)

// An Inspection describes the checkpoint that [Open] would restore.
type Inspection struct {
	// Manifest is the manifest of the newest intact checkpoint, or nil if there is none.
	Manifest *Manifest
	// Skipped lists the newer checkpoints that are corrupt.
	Skipped []SkippedCheckpoint
	// SinksCommitted is set if the checkpoint's sink output is recorded as committed.
	SinksCommitted bool
}

// Inspect finds the checkpoint that [Open] would restore, and returns the same errors. It is read-only and takes no
// lock, so a running process may write a newer checkpoint at any time.
func Inspect(fs vfs.FS, dir string, keyGroups int) (Inspection, error) {
	in, err := inspect(directory{fs, dir}, keyGroups)
	if err != nil {
		return Inspection{}, fmt.Errorf("state directory %s: %w", dir, err)
	}
	return in, nil
}

func inspect(d directory, keyGroups int) (in Inspection, err error) {
	used, err := d.inspect()
	if err != nil || !used {
		return in, err
	}
	found, _, err := d.listCheckpoints()
	if err != nil {
		return in, err
	}
	base, skipped, err := d.newestIntactCheckpoint(found, keyGroups, discardLogger)
	if err != nil {
		return in, err
	}
	in.Skipped = skipped
	if base != nil {
		in.Manifest = base.manifest
		in.SinksCommitted, _, err = d.commitStatus(base)
	}
	return in, err
}
