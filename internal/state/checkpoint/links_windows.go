package checkpoint

import (
	"errors"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"golang.org/x/sys/windows"
)

// Open waits up to two seconds for a sharing violation to end. Windows can refuse to open a table while another link to
// it is being deleted, and the store deletes old checkpoints and working databases while tasks read the same tables.
func (l linkingFS) Open(name string, options ...vfs.OpenOption) (vfs.File, error) {
	const (
		maxAttempts   = 200
		retryInterval = 10 * time.Millisecond
	)
	for attempt := 1; ; attempt++ {
		f, err := l.FS.Open(name, options...)
		if attempt == maxAttempts || !errors.Is(err, windows.ERROR_SHARING_VIOLATION) {
			return f, err
		}
		time.Sleep(retryInterval)
	}
}
