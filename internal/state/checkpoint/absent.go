package checkpoint

import (
	"errors"
	"fmt"
	"os"
	"slices"
)

// confirmAbsent returns nil only if a file or directory below d is confirmed missing by a directory listing.
// [os.ErrNotExist] alone is not proof, because network file systems also return it while a file is unreachable.
//
// Call it before any irreversible decision, such as restoring an older checkpoint.
func (d directory) confirmAbsent(names ...string) error {
	for n := len(names); n > 0; n-- {
		list, err := d.fs.List(d.join(names[:n-1]...))
		switch {
		case errors.Is(err, os.ErrNotExist): // the next iteration confirms that the parent directory is missing
		case err != nil:
			return err
		case slices.Contains(list, names[n-1]):
			return fmt.Errorf("%s exists but cannot be read; check the disk or the file server", d.join(names[:n]...))
		default:
			return nil
		}
	}
	return nil
}
