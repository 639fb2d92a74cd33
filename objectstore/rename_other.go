//go:build !linux && !darwin && !windows

package objectstore

import "errors"

// renameNoReplace fails, because this system has no exclusive rename.
func renameNoReplace(_, _ string) error { return errors.ErrUnsupported }
