package filesource

import (
	"context"
	"time"
)

// clockTolerance is the most by which the clock of a file's store may be ahead. A later time does not show when the file was
// written.
const clockTolerance = time.Minute

// Newer returns the files of a bounded source that a job has not read in their present form, given the times at which it
// listed them and took its latest checkpoint.
func (s *Files) Newer(ctx context.Context, listed, checkpointed time.Time) (newer []string) {
	if !s.Bounded() || s.readsStdin() {
		return nil
	}
	found, err := s.store().list(ctx, s.pattern(), false)
	if err != nil {
		return nil // a job that has read its files does not need them
	}

	limit := time.Now().Add(clockTolerance)
	isSince := func(nanos int64, since time.Time) bool {
		at := time.Unix(0, nanos)
		return at.After(since) && at.Before(limit)
	}
	for _, file := range found {
		// A file that is moved or copied in may keep its modification time, but its change time is new.
		if isSince(file.Modified, listed) || isSince(file.Placed, checkpointed) {
			newer = append(newer, file.Path)
		}
	}
	return newer
}
