package kafkautil

import (
	"errors"
	"fmt"

	"github.com/twmb/franz-go/pkg/kerr"
)

// A PermissionError is an authorization failure, annotated with the permission that the request needed. The broker's
// own error names only the type of the resource.
type PermissionError struct {
	Err error
	// Operation is an ACL operation, such as READ. Resource is a phrase, such as "the topic orders".
	Operation, Resource string
}

func (e *PermissionError) Error() string {
	return fmt.Sprintf("%v: the user needs %s on %s", e.Err, e.Operation, e.Resource)
}

func (e *PermissionError) Unwrap() error { return e.Err }

// IsPermissionError reports whether err is or wraps a [PermissionError].
func IsPermissionError(err error) bool { return errors.As(err, new(*PermissionError)) }

// WrapPermissionError wraps err in a [PermissionError] if err matches the given Kafka error and is not already a
// PermissionError. Otherwise it returns err.
func WrapPermissionError(err error, denied *kerr.Error, operation, resource string) error {
	if !errors.Is(err, denied) || IsPermissionError(err) {
		return err
	}
	return &PermissionError{err, operation, resource}
}
