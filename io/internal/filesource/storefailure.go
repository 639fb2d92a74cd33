package filesource

import (
	"errors"
	"slices"
	"syscall"

	"github.com/millrace/millrace/internal/util/outage"
	"github.com/millrace/millrace/io/internal/buckets"
)

// IsStoreFailure reports whether err is a failure of the object store, the file system or the process, as opposed to a
// defect of one file. Every error of a request counts, because expired credentials or a failing server affect all files.
func IsStoreFailure(err error) bool {
	if errno, ok := errors.AsType[syscall.Errno](err); ok && slices.Contains(systemFailures, errno) {
		return true
	}
	return outage.Is(err) || buckets.IsRequestError(err) || errors.As(err, new(shortResponseError))
}

// systemFailures are the errors of a failing disk, an unreachable network file system, or an exhausted resource.
var systemFailures = []syscall.Errno{
	syscall.EIO, syscall.ENODEV,
	syscall.ESTALE, syscall.ETIMEDOUT, syscall.ENOTCONN, syscall.EHOSTDOWN, syscall.EHOSTUNREACH,
	syscall.EMFILE, syscall.ENFILE, syscall.ENOMEM,
}

// A shortResponseError reports a download that ended early.
type shortResponseError struct{ error }
