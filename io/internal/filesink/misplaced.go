package filesink

import (
	"fmt"

	"github.com/millrace/millrace/model/sink"
)

// A filesElsewhereError reports prepared files that are missing from the sink's location but may exist elsewhere, so they
// do not count as committed.
type filesElsewhereError struct {
	missing *sink.MissingOutputError
	message string
}

func (e filesElsewhereError) Error() string { return e.message }

func (e filesElsewhereError) Unwrap() error { return e.missing }

// Misplaced is a marker method that the runner checks for. It indicates that the files may exist in another location,
// so a later Commit may still find them.
func (filesElsewhereError) Misplaced() {}

const allowLossAdvice = "allow the output to be lost (-allow-dropped-state, or millrace.Options.AllowDroppedState)"

// wrongDirectoryMessage reports that dir is not the directory that the files were written to, perhaps because the output
// disk is not mounted.
func wrongDirectoryMessage(missing *sink.MissingOutputError, dir string) string {
	return fmt.Sprintf("%v; and %s is not the directory that they were written to: is its disk mounted? On some file systems, a directory's inode changes with each mount. If that is the case and consumers removed the files, or if the directory was permanently replaced, %s", missing, dir, allowLossAdvice)
}

// missingDirMessage reports that the output directory does not exist.
func missingDirMessage(missing *sink.MissingOutputError, dir string) string {
	return fmt.Sprintf("%v; and the directory %s does not exist: is its disk mounted? If it was permanently removed, %s", missing, dir, allowLossAdvice)
}

// namingMismatchMessage reports files that were prepared with another path, suffix or shard count.
func namingMismatchMessage(files []string) string {
	suffix := ""
	if len(files) > 1 {
		suffix = fmt.Sprintf(" (and %d more)", len(files)-1)
	}
	return fmt.Sprintf("%q%s was prepared, but does not match this sink's file names: was its path, suffix or number of shards changed? Start once with the previous settings, or %s", files[0], suffix, allowLossAdvice)
}

// wasWrittenElsewhere reports whether the files of c were written to a directory other than the given destination.
func (c committable) wasWrittenElsewhere(at destination) bool {
	now := at.id()
	return c.Folder != 0 && now != 0 && c.Folder != now
}
